//! Clock, sleep, randomness, key and console of the board: an ARM MPS2 with the FPGA image AN386, emulated by QEMU.

use core::arch::asm;
use core::ffi::CStr;
use core::fmt;
use core::panic::PanicInfo;

use midge::Instant;

use crate::registers::Register;

/// Counts microseconds: it rises by 1 after `PRESCALE` + 1 cycles of the 25 MHz clock.
const COUNTER: Register = Register::at(0x4002_8018);
const PRESCALE: Register = Register::at(0x4002_801c);
const CYCLES_PER_US: u32 = 25;

const CONSOLE_DATA: Register = Register::at(0x4000_4000);
/// Bit 0: the console is not ready for another byte. Bit 1: a key was pressed.
const CONSOLE_STATE: Register = Register::at(0x4000_4004);
/// Bit 0 turns on sending, bit 1 receiving.
const CONSOLE_CONTROL: Register = Register::at(0x4000_4008);
const CONSOLE_BAUD: Register = Register::at(0x4000_4010);

/// The alarm is the SysTick timer of the processor. Bit 0 starts it, bit 1 enables its interrupt, and bit 2 makes it
/// count the cycles of the processor.
const ALARM_CONTROL: Register = Register::at(0xe000_e010);
const ALARM_RELOAD: Register = Register::at(0xe000_e014);
const ALARM_VALUE: Register = Register::at(0xe000_e018);
const INTERRUPT_CONTROL: Register = Register::at(0xe000_ed04);
const CLEAR_ALARM: u32 = 1 << 25;
/// The counter of the alarm has 24 bits, which last for 0.67 s at 25 MHz.
const LONGEST_SLEEP_US: u64 = 600_000;

const INTERRUPTS_ENABLE: Register = Register::at(0xe000_e100);
const INTERRUPTS_CLEAR: Register = Register::at(0xe000_e280);
const ETHERNET_INTERRUPT: u32 = 1 << 13;

/// The clock of the board. It shows the time since the boot, which is all that midge needs.
pub(crate) struct Clock {
    /// The value of `COUNTER` at the last reading of the clock.
    counted: u32,
    now_us: u64,
}

impl Clock {
    pub(crate) fn start() -> Self {
        PRESCALE.write(CYCLES_PER_US - 1);
        // A masked interrupt still wakes the processor, but no handler runs. If an interrupt comes just before the
        // processor goes to sleep, it stays pending, and the sleep ends at once.
        // SAFETY: this only masks interrupts.
        unsafe { asm!("cpsid i") }
        INTERRUPTS_ENABLE.write(ETHERNET_INTERRUPT);
        Self { counted: COUNTER.read(), now_us: 0 }
    }

    /// The time since the boot. Call this at least once an hour, because the counter starts again at 0 after 71
    /// minutes.
    pub(crate) fn now(&mut self) -> Instant {
        let counted = COUNTER.read();
        self.now_us += u64::from(counted.wrapping_sub(self.counted));
        self.counted = counted;
        Instant::from_micros(self.now_us)
    }

    /// Sleeps until this time or until a frame arrives, but never longer than `LONGEST_SLEEP_US`.
    pub(crate) fn sleep_until(&mut self, due: Instant) {
        let us = due.since(self.now()).as_micros().clamp(1, LONGEST_SLEEP_US);
        ALARM_RELOAD.write(us as u32 * CYCLES_PER_US);
        ALARM_VALUE.write(0);
        ALARM_CONTROL.write(0b111);
        // SAFETY: this only waits for an interrupt.
        unsafe { asm!("wfi") }
        ALARM_CONTROL.write(0);
        INTERRUPT_CONTROL.write(CLEAR_ALARM);
    }
}

/// Clears the pending interrupt of the Ethernet controller. Clear the cause in the controller first: otherwise, the
/// interrupt is pending again at once.
pub(crate) fn clear_ethernet_interrupt() {
    INTERRUPTS_CLEAR.write(ETHERNET_INTERRUPT);
}

/// The serial line.
pub(crate) struct Console;

impl Console {
    pub(crate) fn start() -> Self {
        CONSOLE_BAUD.write(16);
        CONSOLE_CONTROL.write(0b11);
        Self
    }

    /// The key that was pressed; `None` if there is no new one.
    pub(crate) fn key(&self) -> Option<u8> {
        (CONSOLE_STATE.read() & 2 != 0).then(|| CONSOLE_DATA.read() as u8)
    }
}

impl fmt::Write for Console {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes() {
            while CONSOLE_STATE.read() & 1 != 0 {}
            CONSOLE_DATA.write(byte.into());
        }
        Ok(())
    }
}

/// Asks the host for a service, by ARM semihosting. The host is the emulator, or the debugger of a real board.
fn ask_host(service: u32, argument: u32) -> u32 {
    let answer;
    // SAFETY: each caller passes the argument that its service expects.
    unsafe { asm!("bkpt 0xab", inout("r0") service => answer, in("r1") argument) }
    answer
}

/// Random bytes. They come from the host, because this board has no random number generator.
///
/// They have to be secret: whoever can guess them can forge datagrams of this node. So a real device needs a random
/// number generator, or a secret of its own that it mixes with a counter of its boots.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    read_from_host(c"/dev/urandom").expect("the emulator runs with semihosting")
}

/// The key of the cluster. A real device gets it when it is set up, and keeps it in flash that cannot be read out.
pub(crate) fn key() -> [u8; 32] {
    read_from_host(c"board.key").expect("the host has the file: base64 -d midge.key >board.key")
}

fn read_from_host<const N: usize>(path: &CStr) -> Option<[u8; N]> {
    const OPEN: u32 = 1;
    const READ: u32 = 6;
    // The mode 1 opens the file to read bytes.
    let file = [path.as_ptr() as u32, 1, path.count_bytes() as u32];
    let handle = ask_host(OPEN, file.as_ptr() as u32);
    let mut bytes = [0; N];
    let read = [handle, bytes.as_mut_ptr() as u32, N as u32];
    let missing = ask_host(READ, read.as_ptr() as u32);
    (missing == 0).then_some(bytes)
}

/// Ends the emulator.
pub(crate) fn power_off() -> ! {
    const EXIT: u32 = 0x18;
    const APPLICATION_EXIT: u32 = 0x2_0026;
    loop {
        ask_host(EXIT, APPLICATION_EXIT);
    }
}

#[panic_handler]
fn panic(info: &PanicInfo<'_>) -> ! {
    let _ = fmt::Write::write_fmt(&mut Console, format_args!("{info}\n"));
    loop {
        // SAFETY: this only waits.
        unsafe { asm!("wfi") }
    }
}
