//! The file of `STILE_URL_FILE` (SPEC.md 13.36). Errors quote neither its path nor its content.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::driver::reloaded::{Reader, Reloaded};
use crate::machine::url::{MAX_SIZE, Url};
use crate::{Error, Result};

/// Reads the file now, and again for each connection. A pipe can be read only once.
pub(crate) fn open(path: PathBuf) -> Result<Arc<Reloaded<Url>>> {
    let first = read(&path)?;
    let (tls, is_file) = (first.tls, path.is_file());
    let reader: Reader<Url> = Box::new(move || {
        let url = read(&path)?;
        if url.tls != tls {
            return Err(Error::invalid(
                "its scheme has changed: restore it, or restart the program",
            ));
        }
        Ok(url)
    });
    Ok(Reloaded::new(Arc::new(first), is_file.then_some(reader)))
}

fn read(path: &Path) -> Result<Url> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_SIZE as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| {
            Error::invalid(format!("expected the path of a readable file: {error}"))
        })?;
    if bytes.len() > MAX_SIZE {
        return Err(Error::invalid("the file has more than 64 KiB: give the right file"));
    }
    let text = str::from_utf8(&bytes)
        .map_err(|_| Error::invalid("the file is not UTF-8: save it in that encoding"))?;
    Url::parse(text.strip_prefix('\u{feff}').unwrap_or(text))
}
