//! News: the rows of the member table that this node still has to pass on by gossip (SWIM section 4.1).

use super::list::List;
use super::row::{Kind, Row, Slot};
use crate::incarnation::State;
use crate::limits::TRANSMITS_MAX;

#[derive(Debug)]
pub(crate) struct News {
    /// `sent[n]` has the rows that were sent `n` times.
    sent: [List; TRANSMITS_MAX + 1],
    len: u32,
}

impl News {
    pub(crate) const EMPTY: Self = Self { sent: [List::EMPTY; TRANSMITS_MAX + 1], len: 0 };

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Marks the row as news that was never sent. If the member has left, its row goes first, because the member itself
    /// soon stops sending this news.
    pub(crate) fn publish(&mut self, rows: &mut [Row], slot: Slot) {
        self.remove(rows, slot);
        rows[slot.index()].sent = 0;
        if rows[slot.index()].state == State::Left {
            self.sent[0].push_front(rows, slot, Kind::News);
        } else {
            self.sent[0].push(rows, slot, Kind::News);
        }
        self.len += 1;
    }

    pub(crate) fn holds(&self, rows: &[Row], slot: Slot) -> bool {
        let sent = usize::from(rows[slot.index()].sent);
        self.sent[sent].holds(rows, slot, Kind::News)
    }

    pub(crate) fn remove(&mut self, rows: &mut [Row], slot: Slot) {
        let sent = usize::from(rows[slot.index()].sent);
        if self.sent[sent].remove(rows, slot, Kind::News) {
            self.len -= 1;
        }
    }

    /// Offers each row once to `send`, and begins with the rows that were sent least often. A row that was sent `limit`
    /// times is no longer news.
    ///
    /// `send` returns whether it has sent the row. If the datagram has no more room, it returns `None`, and gets no
    /// further rows.
    pub(crate) fn offer(
        &mut self,
        rows: &mut [Row],
        limit: u8,
        mut send: impl FnMut(&[Row], Slot) -> Option<bool>,
    ) {
        if self.is_empty() {
            return;
        }
        let mut not_offered = self.len;
        // In each round of the loop, `end` is the last row that `self.sent[sent]` had before this call. The rows after
        // `end` came from the previous list. This call has already sent them, and must not offer them again.
        let mut end = self.sent[0].last();
        for sent in 0..TRANSMITS_MAX {
            let end_of_next = self.sent[sent + 1].last();
            let mut next = if end.is_some() { self.sent[sent].first() } else { None };
            while let Some(slot) = next {
                let link = rows[slot.index()].links[Kind::News as usize];
                next = if Some(slot) == end { None } else { link.next };
                not_offered -= 1;
                match send(rows, slot) {
                    Some(true) => self.count_sent(rows, slot, limit),
                    Some(false) => {}
                    None => return,
                }
            }
            if not_offered == 0 {
                return;
            }
            end = end_of_next;
        }
    }

    fn count_sent(&mut self, rows: &mut [Row], slot: Slot, limit: u8) {
        self.remove(rows, slot);
        let row = &mut rows[slot.index()];
        row.sent += 1;
        let sent = row.sent;
        if sent < limit && usize::from(sent) < TRANSMITS_MAX {
            self.sent[usize::from(sent)].push_new(rows, slot, Kind::News);
            self.len += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec::Vec;

    fn slot(index: usize) -> Slot {
        Slot::new(index).unwrap()
    }

    fn send(news: &mut News, rows: &mut [Row], limit: u8, room: usize) -> Vec<usize> {
        let mut sent = Vec::new();
        news.offer(rows, limit, |_, slot| {
            if sent.len() == room {
                return None;
            }
            sent.push(slot.index());
            Some(true)
        });
        sent
    }

    #[test]
    fn least_sent_rows_go_first_until_each_reaches_the_limit() {
        let mut rows: Vec<Row> = (0..6).map(|_| Row::EMPTY).collect();
        let mut news = News::EMPTY;
        for index in 0..4 {
            news.publish(&mut rows, slot(index));
        }
        assert_eq!(send(&mut news, &mut rows, 3, 2), [0, 1]);
        assert_eq!(send(&mut news, &mut rows, 3, 3), [2, 3, 0]);
        news.publish(&mut rows, slot(5));
        assert_eq!(send(&mut news, &mut rows, 3, 9), [5, 1, 2, 3, 0], "each row once");
        assert_eq!(send(&mut news, &mut rows, 3, 9), [5, 1, 2, 3]);
        assert_eq!(send(&mut news, &mut rows, 3, 9), [5]);
        assert!(news.is_empty());
        assert!(send(&mut news, &mut rows, 3, 9).is_empty());
    }

    #[test]
    fn row_that_is_not_sent_stays_news() {
        let mut rows: Vec<Row> = (0..3).map(|_| Row::EMPTY).collect();
        let mut news = News::EMPTY;
        news.publish(&mut rows, slot(0));
        news.publish(&mut rows, slot(1));
        news.offer(&mut rows, 1, |_, at| Some(at != slot(0)));
        assert_eq!(send(&mut news, &mut rows, 1, 9), [0]);
        assert!(news.is_empty());
        news.publish(&mut rows, slot(2));
        news.remove(&mut rows, slot(2));
        assert!(news.is_empty());
    }

    #[test]
    fn transmissions_end_even_with_the_highest_limit() {
        let mut rows: Vec<Row> = (0..1).map(|_| Row::EMPTY).collect();
        let mut news = News::EMPTY;
        news.publish(&mut rows, slot(0));
        let mut times = 0;
        while !news.is_empty() {
            assert_eq!(send(&mut news, &mut rows, u8::MAX, 1), [0]);
            times += 1;
            assert!(times <= TRANSMITS_MAX + 1);
        }
    }
}
