//! Without `--keep-vote`, a record votes only at its address. So a node takes the address in its file `council` whenever
//! the machine has it.

use midge::{Address, Duration};

use crate::discovery::advertise;
use crate::runtime::voting::Voting;
use crate::sys::os;
use crate::sys::poll::{Events, Poll};
use crate::sys::signals;

/// The longest time for which a node waits at its start for that address.
const WAIT: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The address at which the node has a vote, if the machine has it, and the socket at `bound` can use it.
pub(crate) fn find(voting: &Voting, bound: Address) -> Option<Address> {
    usable(voting, bound).filter(|address| advertise::has_address(*address))
}

fn usable(voting: &Voting, bound: Address) -> Option<Address> {
    voting.voting_address().filter(|address| advertise::can_advertise(*address, bound))
}

/// Like [`find`], but waits for a machine that is still booting.
pub(crate) fn wait(
    voting: &Voting,
    bound: Address,
    poll: &mut Poll,
    takes_signals: bool,
) -> Option<Address> {
    let address = usable(voting, bound)?;
    let deadline = os::now() + WAIT;
    while !advertise::has_address(address) {
        if os::now() >= deadline || takes_signals && signals::is_told_to_end() {
            return None;
        }
        // If a signal interrupts the wait, the loop checks again.
        let _ = poll.wait(&mut Events::new(), Some(CHECK_INTERVAL));
    }
    Some(address)
}
