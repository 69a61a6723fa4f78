//! A list that gives each value a number.

use std::mem;

/// Values in the order of their numbers, which rise from 1. No number is used twice.
#[derive(Debug)]
pub(super) struct Numbered<T> {
    /// The number of the newest value; 0 = there was no value yet.
    last: u64,
    values: Vec<(u64, T)>,
}

impl<T> Numbered<T> {
    pub(super) const fn new() -> Self {
        Self { last: 0, values: Vec::new() }
    }

    pub(super) fn add(&mut self, value: T) -> u64 {
        self.last += 1;
        self.values.push((self.last, value));
        self.last
    }

    pub(super) fn first(&self) -> Option<&T> {
        self.values.first().map(|(_, value)| value)
    }

    pub(super) fn get(&self, number: u64) -> Option<&T> {
        let at = self.find(number)?;
        Some(&self.values[at].1)
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut T> {
        let at = self.find(number)?;
        Some(&mut self.values[at].1)
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<T> {
        let at = self.find(number)?;
        Some(self.values.remove(at).1)
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        mem::take(&mut self.values).into_iter().map(|(_, value)| value)
    }

    pub(super) fn retain(&mut self, mut keeps: impl FnMut(&mut T) -> bool) {
        self.values.retain_mut(|(_, value)| keeps(value));
    }

    fn find(&self, number: u64) -> Option<usize> {
        self.values.binary_search_by_key(&number, |(number, _)| *number).ok()
    }
}
