//! The settings in the variables that the `stile` command reads.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::builder::parse_addresses;
use crate::driver::reloaded::Reloaded;
use crate::driver::secret;
use crate::machine::url::{self, Url};
use crate::{Error, Result, misspelt, url_file};

const URLS: [&str; 2] = ["STILE_URL", "STILE_URL_FILE"];
const TLS_FILES: [&str; 3] = ["STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY"];

/// The `STILE_*` variables. Errors never quote the name of a file, as it may be the secret itself.
#[derive(Clone, Default)]
pub(crate) struct Environment(BTreeMap<String, OsString>);

pub(crate) fn invalid(name: &str, problem: impl Display) -> Error {
    Error::invalid(format!("{name}: {problem}"))
}

impl Environment {
    pub fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let named = variables.into_iter().filter_map(|(n, v)| Some((n.into_string().ok()?, v)));
        Self(named.filter(|(name, _)| name.starts_with("STILE_")).collect())
    }

    /// A blank value is an error: it is what `"$CA"` gives where `CA` is not set.
    fn get(&self, name: &str) -> Result<Option<&OsStr>> {
        match self.0.get(name) {
            Some(value) if is_blank(value) => {
                Err(invalid(name, "it is empty: set it, or unset it"))
            }
            value => Ok(value.map(OsString::as_os_str)),
        }
    }

    pub fn text(&self, name: &str) -> Result<Option<&str>> {
        self.get(name)?
            .map(|v| v.to_str().ok_or_else(|| invalid(name, "it is not UTF-8")))
            .transpose()
    }

    /// Returns the path of a file that can be opened.
    pub fn file(&self, name: &str) -> Result<Option<PathBuf>> {
        let Some(path) = self.get(name)? else { return Ok(None) };
        match File::open(path) {
            Ok(_) => Ok(Some(path.into())),
            Err(error) => {
                Err(invalid(name, format!("expected the path of a readable file: {error}")))
            }
        }
    }

    /// Returns the path of a file that has a valid secret now.
    pub fn secret_file(&self) -> Result<Option<PathBuf>> {
        const NAME: &str = "STILE_SECRET_FILE";
        let Some(path) = self.file(NAME)? else { return Ok(None) };
        secret::read(&path).map_err(|error| invalid(NAME, format!("invalid file: {error}")))?;
        Ok(Some(path))
    }

    pub fn refuse_secret(&self) -> Result<()> {
        if self.0.contains_key("STILE_SECRET") {
            let advice = "put the secret in a file, and name that in STILE_SECRET_FILE";
            return Err(invalid("STILE_SECRET", format!("there is no such setting: {advice}")));
        }
        Ok(())
    }

    /// Returns the URL that a variable gives (SPEC.md 13.36).
    pub fn url(&self) -> Result<Option<Arc<Reloaded<Url>>>> {
        let Some(name) = self.variable_with_url()? else { return Ok(None) };
        let url = if name == "STILE_URL_FILE" {
            url_file::open(self.0[name].clone().into())
        } else {
            let text = self.text(name)?.unwrap_or_default();
            Url::parse(text).map(|url| Reloaded::new(Arc::new(url), None))
        };
        let url = url.map_err(|error| invalid(name, error))?;
        // A client that knows no URLs would use only STILE_ADDRS.
        if name != "STILE_ADDRS"
            && let Some(list) = self.text("STILE_ADDRS")?
        {
            let listed = parse_addresses(list).map_err(|error| invalid("STILE_ADDRS", error))?;
            if BTreeSet::from_iter(&listed) != BTreeSet::from_iter(&url.current().addresses) {
                let advice = "make them equal, or unset STILE_ADDRS";
                return Err(invalid(name, format!("STILE_ADDRS has other addresses: {advice}")));
            }
        }
        Ok(Some(url))
    }

    fn variable_with_url(&self) -> Result<Option<&'static str>> {
        let has_value = |name: &&str| self.0.get(*name).is_some_and(|value| !is_blank(value));
        let mut names: Vec<_> = URLS.into_iter().filter(has_value).collect();
        if self.text("STILE_ADDRS")?.is_some_and(url::is_url) {
            names.push("STILE_ADDRS");
        }
        if names.len() > 1 {
            return Err(invalid(&names.join(" and "), "each gives a URL: set only one of them"));
        }
        Ok(names.pop())
    }

    /// Returns the addresses if no variable gives a URL.
    pub fn addresses(&self) -> Result<&str> {
        if let Some(addresses) = self.text("STILE_ADDRS")? {
            parse_addresses(addresses).map_err(|error| invalid("STILE_ADDRS", error))?;
            return Ok(addresses);
        }
        // A node at the default address may grant a key that the cluster has given to another machine.
        for name in self.0.keys() {
            if URLS.contains(&name.as_str()) {
                self.get(name)?;
            }
            if let Some(meant) = misspelt::meant_as_addresses(name) {
                let problem =
                    format!("there is no such setting, and {meant} is not set: set {meant}");
                return Err(invalid(&name.escape_debug().to_string(), problem));
            }
        }
        Ok("127.0.0.1")
    }

    /// The warning never shows the value, which may be a secret.
    pub fn warn_of_misspelt_names(&self) {
        for name in self.0.keys() {
            if let Some(meant) = misspelt::meant_by(name) {
                let problem = format!("{} is no setting and is ignored", name.escape_debug());
                log::warn!(target: "stile_lock", "{problem}: did you mean {meant}?");
            }
        }
    }

    pub fn retry_for(&self) -> Result<Option<Duration>> {
        let Some(text) = self.text("STILE_RETRY_FOR")? else { return Ok(None) };
        parse_duration(text).map(Some).ok_or_else(|| {
            let advice = "give a number with a unit, like 500ms, 10s, 1m30s or 1h";
            invalid(
                "STILE_RETRY_FOR",
                format!("{:?} is not a duration: {advice}", url::shown(text)),
            )
        })
    }

    pub fn is_on(&self, name: &str) -> Result<bool> {
        match self.text(name)?.map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "1" | "yes" | "on") => Ok(true),
            Some("false" | "0" | "no" | "off") | None => Ok(false),
            Some(_) => Err(invalid(name, "expected true, 1, yes, on, false, 0, no or off")),
        }
    }

    /// Returns the name of a variable that asks for TLS.
    pub fn tls(&self) -> Result<Option<&'static str>> {
        let is_on = self.is_on("STILE_TLS")?;
        let mut files = TLS_FILES.into_iter();
        Ok(files.find(|name| self.0.contains_key(*name)).or(is_on.then_some("STILE_TLS")))
    }

    #[cfg(feature = "tls")]
    pub fn tls_files(&self) -> Vec<PathBuf> {
        TLS_FILES.iter().filter_map(|name| self.0.get(*name)).map(PathBuf::from).collect()
    }
}

fn is_blank(value: &OsStr) -> bool {
    value.as_encoded_bytes().trim_ascii().is_empty()
}

/// Parses a duration of Go that is not negative, such as `1m30s` or `1.5h`.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut nanos = 0.0;
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c))?);
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let unit = match unit {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            _ => return None,
        };
        nanos += number.parse::<f64>().ok()? * unit;
        if after.is_empty() {
            return (nanos < i64::MAX as f64).then(|| Duration::from_nanos(nanos.round() as u64));
        }
        rest = after;
    }
}
