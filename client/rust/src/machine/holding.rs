//! Who is in the way of a wait (SPEC.md 4.9 and 13.27).

use std::fmt;
use std::time::Duration;

use super::wire::{MAX_NAME, is_field, parse_number, parse_seconds};

/// What the extra fields of an answer `T` or `W` say of the oldest holder.
#[derive(Clone, Debug)]
pub(crate) struct Holding {
    name: Option<Vec<u8>>,
    pub held_for: Duration,
    pub waiting: u32,
}

impl Holding {
    /// Returns `None` if the answer tells of no holder. Ignores malformed fields.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let (mut name, mut held_for, mut waiting) = (None, None, 0);
        // The key may look like one of the fields.
        for field in line.split(|&byte| byte == b' ').skip(2) {
            if let Some(text) = field.strip_prefix(b"held=") {
                held_for = parse_seconds(text).or(held_for);
            } else if let Some(text) = field.strip_prefix(b"waiting=") {
                waiting = parse_number(text).filter(|&n| n < 1_000_000_000).unwrap_or(waiting);
            } else if let Some(text) = field.strip_prefix(b"by=")
                && is_field(text, MAX_NAME)
            {
                name = Some(text);
            }
        }
        Some(Self { held_for: held_for?, name: name.map(Vec::from), waiting: waiting as u32 })
    }

    pub fn by(&self) -> Option<&str> {
        str::from_utf8(self.name.as_ref()?).ok()
    }
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.name.is_some() { "held by " } else { "held" })?;
        for &byte in self.name.iter().flatten() {
            match byte {
                ..=b'~' => write!(f, "{}", char::from(byte))?,
                _ => write!(f, "\\x{byte:02x}")?,
            }
        }
        write!(f, " for {} s", self.held_for.as_secs())?;
        if self.waiting > 0 {
            write!(f, ", {} waiting", self.waiting)?;
        }
        Ok(())
    }
}
