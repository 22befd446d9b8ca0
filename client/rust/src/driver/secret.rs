//! The sources of the secret, and the format of its file.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::machine::{url, wire};

const MAX_FILE: usize = 64 * 1024;

#[derive(Clone)]
pub(crate) enum Secret {
    Fixed(String),
    File(PathBuf),
    Loaded(Arc<dyn Fn() -> io::Result<String> + Send + Sync>),
}

impl Secret {
    pub fn validate(secret: &[u8]) -> Result<()> {
        if wire::is_field(secret, wire::MAX_SECRET) {
            return Ok(());
        }
        Err(Error::invalid("a secret must be 1 to 255 bytes without spaces or control characters"))
    }

    /// May block.
    pub fn load(self) -> io::Result<Vec<u8>> {
        let secret = match self {
            Self::Fixed(secret) => secret.into(),
            Self::File(path) => read(&path).map_err(|error| {
                io::Error::other(format!("{}: {error}", url::shown(&path.to_string_lossy())))
            })?,
            Self::Loaded(load) => load()?.into(),
        };
        Self::validate(&secret).map_err(io::Error::other)?;
        Ok(secret)
    }
}

pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = Vec::new();
    File::open(path)?.take(MAX_FILE as u64 + 1).read_to_end(&mut file)?;
    parse(&file).map(Vec::from).map_err(io::Error::other)
}

/// Returns the first secret of a file, by the rules of `stiled`. Errors never quote the file.
pub(crate) fn parse(file: &[u8]) -> Result<&[u8], String> {
    if file.len() > MAX_FILE {
        return Err("it has more than 64 KiB: give the right file".into());
    }
    let file = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
    let mut secrets = Vec::new();
    for (number, mut line) in (1..).zip(file.split(|&b| b == b'\n')) {
        while let [b' ' | b'\t' | b'\r', rest @ ..] | [rest @ .., b' ' | b'\t' | b'\r'] = line {
            line = rest;
        }
        if line.len() > wire::MAX_SECRET {
            return Err(format!("line {number} has {} bytes: expected 255 at most", line.len()));
        } else if wire::is_field(line, wire::MAX_SECRET) {
            secrets.push(line);
        } else if !line.is_empty() {
            let advice = "remove it, or save the file as UTF-8";
            return Err(format!(
                "line {number} has a space or a control character in it: {advice}"
            ));
        }
    }
    match secrets[..] {
        [] => Err("it is empty".into()),
        [first] | [first, _] => Ok(first),
        _ => Err(format!("it has {} lines: expected one secret, or two", secrets.len())),
    }
}
