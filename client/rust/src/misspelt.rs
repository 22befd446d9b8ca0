//! Environment variables that look like a misspelt setting (SPEC.md 13.26).

const KNOWN: [&str; 11] = [
    "STILE_ADDRS",
    "STILE_SECRET_FILE",
    "STILE_TLS",
    "STILE_TLS_CA",
    "STILE_TLS_CERT",
    "STILE_TLS_KEY",
    "STILE_NAME",
    "STILE_RETRY_FOR",
    "STILE_PLAINTEXT",
    "STILE_URL",
    "STILE_URL_FILE",
];
const MAX_LENGTH: usize = 64;
const MAX_DISTANCE: usize = 2;

/// Returns the variable that was probably meant, if `name` looks misspelt.
pub(crate) fn meant_by(name: &str) -> Option<&'static str> {
    let is_known = KNOWN.contains(&name) || name == "STILE_TLS_CRL";
    if is_known || !name.starts_with("STILE_") || name.chars().count() > MAX_LENGTH {
        return None;
    }
    let name = name.to_ascii_uppercase();
    // STILE_ULR is as near to STILE_TLS as to STILE_URL, and must not lead to the local node.
    let rank = |known: &&str| (distance(&name, known), sorted(&name) != sorted(known));
    let nearest = KNOWN.into_iter().min_by_key(rank)?;
    // The server has further variables that begin with `STILE_TLS`.
    let has_suffix = KNOWN.iter().any(|&known| known != "STILE_TLS" && name.starts_with(known));
    (has_suffix || distance(&name, nearest) <= MAX_DISTANCE).then_some(nearest)
}

/// Returns the variable with addresses or a URL that `name` seems to stand for.
pub(crate) fn meant_as_addresses(name: &str) -> Option<&'static str> {
    if name.to_ascii_uppercase().starts_with("STILE_ADDR") {
        return Some("STILE_ADDRS");
    }
    meant_by(name).filter(|meant| ["STILE_ADDRS", "STILE_URL", "STILE_URL_FILE"].contains(meant))
}

fn sorted(name: &str) -> Vec<u8> {
    let mut letters = Vec::from(name);
    letters.sort_unstable();
    letters
}

/// Counts the characters to insert, delete or replace. `known` is ASCII.
fn distance(name: &str, known: &str) -> usize {
    let mut row: Vec<usize> = (0..=known.len()).collect();
    for own in name.chars() {
        let mut diagonal = row[0];
        row[0] += 1;
        for (index, other) in known.chars().enumerate() {
            let replaced = diagonal + usize::from(own != other);
            diagonal = row[index + 1];
            row[index + 1] = replaced.min(diagonal + 1).min(row[index] + 1);
        }
    }
    row[known.len()]
}
