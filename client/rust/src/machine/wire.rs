//! The lines of the protocol (SPEC.md 2 to 5).

use std::fmt;
use std::time::Duration;

use super::address::Address;
use super::holding::Holding;

const MAX_LINE: usize = 1024;
pub(crate) const MAX_KEY: usize = 255;
const MAX_NONCE: usize = 32;
const TIE_MARK: &[u8] = b"exit-";
pub(crate) const MAX_NAME: usize = 64;
pub(crate) const MAX_SECRET: usize = 255;
pub(crate) const MAX_VALUE: usize = 255;
pub(crate) const MAX_SHARE: u16 = 9999;
pub(crate) const MAX_DURATION: Duration = Duration::from_millis(999_999_999_999);

const NONCE_ALPHABET: &[u8; 64] =
    b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_-";

pub(crate) fn is_field(bytes: &[u8], max_len: usize) -> bool {
    (1..=max_len).contains(&bytes.len()) && bytes.iter().all(|&b| b > b' ' && b != 0x7f)
}

pub(crate) fn is_key(bytes: &[u8]) -> bool {
    is_field(bytes, MAX_KEY) && bytes != b"?"
}

/// The name of one logical acquire. It has no `Debug` because it is a secret (SPEC.md 9.8).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Nonce {
    bytes: [u8; MAX_NONCE],
    len: usize,
}

impl Nonce {
    /// With the counter 0, a tied nonce is the tie itself (SPEC.md 4.10).
    pub fn new(is_tied: bool, random: &[u8; 16], mut counter: u64) -> Self {
        let mut nonce = Self { bytes: [0; MAX_NONCE], len: 0 };
        if is_tied {
            nonce.len = TIE_MARK.len();
            nonce.bytes[..nonce.len].copy_from_slice(TIE_MARK);
        }
        for &byte in random {
            nonce.push(byte.into());
        }
        while counter > 0 {
            nonce.push(counter);
            counter /= 64;
        }
        nonce
    }

    fn push(&mut self, digit: u64) {
        self.bytes[self.len] = NONCE_ALPHABET[(digit % 64) as usize];
        self.len += 1;
    }

    pub fn parse(field: &[u8]) -> Option<Self> {
        let mut bytes = [0; MAX_NONCE];
        bytes.get_mut(..field.len())?.copy_from_slice(field);
        let is_valid = !field.is_empty() && field.iter().all(|b| NONCE_ALPHABET.contains(b));
        is_valid.then_some(Self { bytes, len: field.len() })
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// A request without its key.
#[derive(Clone, Copy)]
pub(crate) enum Command {
    Acquire {
        /// `None` has no limit, and zero does not queue. The wire spells them `0` and `-1`.
        wait: Option<Duration>,
        /// `None` is the server's default.
        lease: Option<Duration>,
        nonce: Option<Nonce>,
        /// How many may hold the key. `None` is any number.
        holders: Option<u16>,
    },
    Release {
        token: u64,
    },
    Keep {
        token: u64,
        lease: Option<Duration>,
    },
    Finish {
        token: u64,
        lease: Option<Duration>,
    },
    /// Asks for the holder: at once, or as soon as it is another than `token`.
    Who {
        token: u64,
        /// As in an acquire.
        wait: Option<Duration>,
    },
    Cancel(Nonce),
    Exit {
        tie: Nonce,
        delay: Duration,
    },
    Untie {
        token: u64,
    },
    Ping,
    Hello,
}

impl Command {
    pub fn op(&self) -> u8 {
        match self {
            Self::Acquire { .. } => b'A',
            Self::Release { .. } => b'R',
            Self::Keep { .. } => b'K',
            Self::Finish { .. } => b'F',
            Self::Who { .. } => b'W',
            Self::Cancel(_) => b'C',
            Self::Exit { .. } => b'X',
            Self::Untie { .. } => b'U',
            Self::Ping => b'P',
            Self::Hello => b'H',
        }
    }

    pub fn may_wait(&self) -> bool {
        matches!(self, Self::Acquire { .. } | Self::Who { .. })
    }

    /// Appends the line. `fields` are the key and, in a hello, the name and the secret. An
    /// empty value is none.
    pub fn encode(&self, fields: &[&[u8]], value: &[u8], out: &mut Vec<u8>) {
        out.push(self.op());
        for field in fields {
            push_field(out, field);
        }
        match *self {
            Self::Acquire { wait, lease, nonce, holders } => {
                push_wait(out, wait);
                push_seconds(out, lease.unwrap_or_default());
                if let Some(nonce) = nonce {
                    push_field(out, nonce.as_bytes());
                }
                if holders != Some(1) {
                    push_number(out, b" /", holders.unwrap_or(0).into());
                }
            }
            Self::Exit { tie, delay } => {
                push_field(out, tie.as_bytes());
                push_seconds(out, delay);
            }
            Self::Release { token } | Self::Untie { token } => push_number(out, b" ", token),
            Self::Who { token: 0, wait: Some(Duration::ZERO) } => {}
            Self::Who { token, wait } => {
                push_number(out, b" ", token);
                push_wait(out, wait);
            }
            Self::Keep { token, lease } | Self::Finish { token, lease } => {
                push_number(out, b" ", token);
                push_seconds(out, lease.unwrap_or_default());
            }
            Self::Cancel(nonce) => push_field(out, nonce.as_bytes()),
            Self::Ping | Self::Hello => {}
        }
        if !value.is_empty() {
            push_field(out, b"=");
        }
        for &byte in value {
            if is_escaped(byte) { out.extend([b'~', byte ^ 0x40]) } else { out.push(byte) }
        }
        out.push(b'\n');
    }
}

/// Whether a value has this byte as `~` and another (SPEC.md 2.9).
fn is_escaped(byte: u8) -> bool {
    byte <= b' ' || byte == 0x7f || byte == b'~'
}

fn push_wait(out: &mut Vec<u8>, wait: Option<Duration>) {
    match wait {
        Some(Duration::ZERO) => push_field(out, b"-1"),
        _ => push_seconds(out, wait.unwrap_or_default()),
    }
}

fn push_field(out: &mut Vec<u8>, field: &[u8]) {
    out.push(b' ');
    out.extend_from_slice(field);
}

fn push_number(out: &mut Vec<u8>, prefix: &[u8], number: u64) {
    use std::io::Write;
    out.extend_from_slice(prefix);
    write!(out, "{number}").expect("a Vec accepts every write");
}

/// Rounds up to milliseconds, so that a short duration never becomes the special value `0`.
fn push_seconds(out: &mut Vec<u8>, duration: Duration) {
    let rounded = duration + Duration::from_nanos(999_999);
    push_number(out, b" ", rounded.as_secs());
    let mut fraction = rounded.subsec_millis();
    if fraction > 0 {
        out.push(b'.');
    }
    while fraction > 0 {
        out.push(b'0' + (fraction / 100) as u8);
        fraction = fraction % 100 * 10;
    }
}

/// Cuts a stream into lines.
#[derive(Default)]
pub(crate) struct Lines {
    buffer: Vec<u8>,
    start: usize,
}

impl Lines {
    pub fn feed(&mut self, data: &[u8]) {
        self.buffer.drain(..self.start);
        self.buffer.extend_from_slice(data);
        self.start = 0;
    }

    /// Returns the next complete line that is not empty, without its line ending.
    pub fn next(&mut self) -> Option<&[u8]> {
        loop {
            let rest = &self.buffer[self.start..];
            let line = &rest[..rest.iter().take(MAX_LINE).position(|&b| b == b'\n')?];
            self.start += line.len() + 1;
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            if !line.is_empty() {
                return Some(line);
            }
        }
    }

    /// Tells, after `next` has returned `None`, whether the rest is too long to become a line.
    pub fn overflowed(&self) -> bool {
        self.buffer.len() - self.start >= MAX_LINE
    }
}

/// One line from a server.
pub(crate) struct Answer<'a> {
    /// The op of the request. It and the key are `?` if the server could not read them.
    pub op: u8,
    pub key: &'a [u8],
    pub reply: Reply<'a>,
}

/// The fields of an answer `W`, from which the API makes its own `Holder`.
#[derive(Clone, Debug)]
pub(crate) struct Holder {
    pub token: u64,
    pub value: Vec<u8>,
    pub lease: Duration,
    pub holders: u32,
    pub holding: Option<Holding>,
}

pub(crate) enum Reply<'a> {
    Granted {
        token: u64,
        lease: Duration,
    },
    TimedOut(Option<Holding>),
    Released {
        token: u64,
    },
    /// The answer to a keep or a finish.
    Kept {
        token: u64,
        lease: Duration,
    },
    Held(Holder),
    Cancelled(Nonce),
    Lifeline {
        is_direct: bool,
    },
    Untied {
        token: u64,
    },
    Pong,
    /// The address is the node's own.
    Welcome(Address, Profiles),
    Moved(Address),
    Refused(Refusal<'a>),
}

impl<'a> Answer<'a> {
    /// Returns `None` for a line that is no answer. Ignores extra fields (SPEC.md 14.2).
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        if let Some(rest) = line.strip_prefix(b"E ") {
            return Self::parse_refusal(rest);
        }
        let mut fields = line.split(|&b| b == b' ');
        let mut next = || fields.next();
        let kind = parse_op(next()?)?;
        let op = match kind {
            b'M' => parse_op(next()?)?,
            b'T' => b'A',
            _ => kind,
        };
        let key = next().filter(|key| is_key(key))?;
        let reply = match kind {
            b'A' => Reply::Granted { token: parse_token(next()?)?, lease: parse_seconds(next()?)? },
            b'T' => Reply::TimedOut(Holding::parse(line)),
            b'R' => Reply::Released { token: parse_token(next()?)? },
            b'K' | b'F' => {
                Reply::Kept { token: parse_token(next()?)?, lease: parse_seconds(next()?)? }
            }
            b'C' => Reply::Cancelled(Nonce::parse(next()?)?),
            b'W' => Reply::Held(Holder {
                token: parse_token(next()?)?,
                lease: parse_seconds(next()?)?,
                holders: parse_token(next()?).filter(|&count| count < 1_000_000_000)? as u32,
                value: next().map_or(Some(Vec::new()), parse_value)?,
                holding: Holding::parse(line),
            }),
            b'X' => match next()? {
                b"direct" => Reply::Lifeline { is_direct: true },
                b"indirect" => Reply::Lifeline { is_direct: false },
                _ => return None,
            },
            b'U' => Reply::Untied { token: parse_token(next()?)? },
            b'P' => Reply::Pong,
            b'M' => Reply::Moved(Address::parse(next()?)?),
            b'H' if key == b"1" => {
                let node = Address::parse(next()?)?;
                Reply::Welcome(node, Profiles::parse(next()?)?)
            }
            _ => return None,
        };
        fields.all(|extra| is_field(extra, MAX_LINE)).then_some(Self { op, key, reply })
    }

    fn parse_refusal(rest: &'a [u8]) -> Option<Self> {
        let mut fields = rest.splitn(4, |&b| b == b' ');
        let (op, key, code) = (fields.next()?, fields.next()?, fields.next()?);
        let op = if op == b"?" && key == b"?" { b'?' } else { parse_op(op)? };
        let reply = Reply::Refused(Refusal { code, text: fields.next().unwrap_or_default() });
        (is_field(key, MAX_KEY) && is_field(code, MAX_LINE)).then_some(Self { op, key, reply })
    }
}

/// The optional parts of the protocol that a server speaks (SPEC.md 10.1).
#[derive(Clone, Copy, Default)]
pub(crate) struct Profiles {
    pub keep: bool,
    pub resume: bool,
    pub share: bool,
    pub value: bool,
}

impl Profiles {
    fn parse(field: &[u8]) -> Option<Self> {
        let has = |name: &[u8]| field.split(|&b| b == b',').any(|listed| listed == name);
        let profiles = Self {
            keep: has(b"keep"),
            resume: has(b"resume"),
            share: has(b"share"),
            value: has(b"value"),
        };
        (is_field(field, MAX_LINE) && !has(b"")).then_some(profiles)
    }
}

/// The code and the text of an `E` line.
#[derive(Clone, Copy)]
pub(crate) struct Refusal<'a> {
    pub code: &'a [u8],
    pub text: &'a [u8],
}

impl Refusal<'_> {
    /// Whether the request certainly changed nothing. Unknown codes don't promise that.
    pub fn had_no_effect(&self) -> bool {
        self.is_unavailable()
            || matches!(self.code, b"forbidden" | b"over-quota")
            || matches!(self.code, b"bad-request" | b"bad-key" | b"unknown-op" | b"version")
            || matches!(
                self.code,
                b"not-held" | b"spent" | b"queue-full" | b"no-room" | b"unauthorized"
            )
    }

    /// Whether another server, or this one later, may serve the request.
    pub fn is_unavailable(&self) -> bool {
        matches!(self.code, b"no-active" | b"stopping" | b"limit")
    }
}

impl fmt::Display for Refusal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.code.escape_ascii())?;
        if !self.text.is_empty() {
            write!(f, ": {}", self.text.escape_ascii())?;
        }
        Ok(())
    }
}

fn parse_op(field: &[u8]) -> Option<u8> {
    match *field {
        [op @ b'A'..=b'Z'] => Some(op),
        _ => None,
    }
}

fn parse_digits(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0u64, |number, &digit| {
        number.checked_mul(10)?.checked_add(char::from(digit).to_digit(10)?.into())
    })
}

/// Parses a decimal number that has no sign and no leading zero.
pub(crate) fn parse_number(field: &[u8]) -> Option<u64> {
    match field {
        [] | [b'0', _, ..] => None,
        _ => parse_digits(field),
    }
}

fn parse_token(field: &[u8]) -> Option<u64> {
    parse_number(field).filter(|&token| token > 0)
}

/// Returns an empty value for a field of another kind, and `None` for a malformed one.
fn parse_value(field: &[u8]) -> Option<Vec<u8>> {
    let mut value = Vec::new();
    let (&kind, escaped) = field.split_first().filter(|_| is_field(field, MAX_LINE))?;
    if kind != b'=' {
        return Some(value);
    }
    let mut bytes = escaped.iter();
    while let Some(&byte) = bytes.next() {
        value.push(match byte {
            b'~' => Some(bytes.next()? ^ 0x40).filter(|&byte| is_escaped(byte))?,
            _ => byte,
        });
    }
    (1..=MAX_VALUE).contains(&value.len()).then_some(value)
}

pub(crate) fn parse_seconds(field: &[u8]) -> Option<Duration> {
    let mut parts = field.splitn(2, |&b| b == b'.');
    let whole = parse_number(parts.next()?).filter(|&whole| whole <= MAX_DURATION.as_secs())?;
    let fraction = parts.next().unwrap_or(b"0");
    let scale = [100, 10, 1].get(fraction.len().checked_sub(1)?)?;
    Some(Duration::from_millis(whole * 1000 + parse_digits(fraction)? * scale))
}
