//! Large values for tests. `Box::new` would need several copies of them on the stack.

/// A value of which all bytes are zero.
///
/// # Safety
/// That has to be a valid value. The test of `Memory::empty()` shows this for the parts of the agent's memory.
pub(crate) unsafe fn boxed<T>() -> Box<T> {
    let mut value = Box::<T>::new_uninit();
    // SAFETY: the box has room for one value, and the caller says that zeros are one.
    unsafe {
        value.as_mut_ptr().write_bytes(0, 1);
        value.assume_init()
    }
}
