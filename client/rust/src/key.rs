//! Keys: the rule, and the mapping from any text (SPEC.md 2.6 and 13.19).

use sha2::{Digest, Sha256};

use crate::machine::wire;
use crate::{Error, Result};

/// Makes a key from any text, such as a customer's name or a URL.
///
/// Different texts give different keys, and every Stile client maps a text to the same key. Spaces,
/// control characters, `%`, `?` and bytes outside ASCII are escaped. A long text ends in its hash.
///
/// ```
/// assert_eq!(stile_lock::key_of("orders/Acme Ltd"), "orders/Acme%20Ltd");
/// ```
pub fn key_of(text: impl AsRef<str>) -> String {
    let text = text.as_ref();
    let mut key = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_graphic() && !b"%?".contains(&byte) {
            key.push(byte.into());
        } else {
            key += &format!("%{byte:02X}");
        }
    }
    if key.is_empty() || key.len() > wire::MAX_KEY {
        let hash: String = Sha256::digest(text).iter().map(|byte| format!("{byte:02X}")).collect();
        key.truncate(wire::MAX_KEY - "%%".len() - hash.len());
        key = format!("{key}%%{hash}");
    }
    key
}

pub(crate) fn validate_key(key: &str) -> Result<()> {
    if wire::is_key(key.as_bytes()) {
        return Ok(());
    }
    Err(Error::invalid(
        "a key must be 1 to 255 bytes without spaces or control characters, and not \"?\": \
         stile_lock::key_of makes one from any text",
    ))
}

pub(crate) fn validate_token(token: u64) -> Result<()> {
    if token == 0 { Err(Error::invalid("no grant has the token 0")) } else { Ok(()) }
}
