//! The codec against `protocol/testdata/vectors`.

use std::time::Duration;

use serde_json::Value;

use super::warnings::warnings;
use super::{Dice, ms};
use crate::machine::address::Address;
use crate::machine::holding::Holding;
use crate::machine::wire::{Answer, Command, Lines, Nonce, Refusal, Reply};

fn vectors(name: &str) -> Vec<Value> {
    list(&format!("protocol/testdata/vectors/{name}.json"))
}

fn list(path: &str) -> Vec<Value> {
    let json = std::fs::read(format!("../../{path}")).unwrap();
    let vectors: Vec<Value> = serde_json::from_slice(&json).unwrap();
    assert!(!vectors.is_empty());
    vectors
}

pub(super) fn unhex(hex: &Value) -> Vec<u8> {
    let hex = hex.as_str().unwrap();
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap()).collect()
}

fn field(of: &Value, name: &str) -> Option<Vec<u8>> {
    of.get(format!("{name}_hex")).map(unhex).or(of[name].as_str().map(Vec::from))
}

fn command(request: &Value) -> Command {
    let duration = |name| match request.get(name)?.as_i64()? {
        0 => None,
        -1 => Some(Duration::ZERO),
        millis => Some(ms(millis.unsigned_abs())),
    };
    let (wait, lease) = (duration("wait_ms"), duration("lease_ms"));
    let token = request["token"].as_str().map_or(0, |token| token.parse().unwrap());
    let nonce = field(request, "nonce").map(|nonce| Nonce::parse(&nonce).unwrap());
    let holders = Some(request["share"].as_u64().unwrap_or(1) as u16).filter(|&n| n > 0);
    match request["op"].as_str().unwrap() {
        "A" => Command::Acquire { wait, lease, nonce, holders },
        "R" => Command::Release { token },
        "K" => Command::Keep { token, lease },
        "F" => Command::Finish { token, lease },
        "W" => Command::Who { token, wait },
        "C" => Command::Cancel(nonce.unwrap()),
        "P" => Command::Ping,
        _ => Command::Hello,
    }
}

#[test]
fn requests() {
    for vector in vectors("requests") {
        let Some(request) = vector.get("request") else { continue };
        let fields = ["key", "name", "secret"].map(|name| field(request, name));
        let fields: Vec<_> = fields.iter().filter_map(Option::as_deref).collect();
        let mut line = Vec::new();
        command(request).encode(&fields, b"", &mut line);
        assert_eq!(line, unhex(&request.get("shortest").unwrap_or(&vector)["hex"]), "{vector}");
    }
}

fn is_reply(reply: Reply<'_>, expected: &Value) -> bool {
    let bytes = |name| field(expected, name).unwrap_or_default();
    let is_token = |token: u64| expected["token"] == *token.to_string();
    let is_lease = |lease| expected["lease_ms"].as_u64().map(ms) == Some(lease);
    let lists = |name: &str| expected["profiles"].as_array().unwrap().contains(&name.into());
    match (expected["op"].as_str().unwrap(), reply) {
        ("A", Reply::Granted { token, lease }) | ("K" | "F", Reply::Kept { token, lease }) => {
            is_token(token) && is_lease(lease)
        }
        ("W", Reply::Held(holder)) => {
            let is_rest = expected["holders"] == holder.holders && holder.value == bytes("value");
            is_token(holder.token) && is_lease(holder.lease) && is_rest
        }
        ("T", Reply::TimedOut(_)) | ("P", Reply::Pong) => true,
        ("R", Reply::Released { token }) => is_token(token),
        ("C", Reply::Cancelled(nonce)) => nonce.as_bytes() == bytes("nonce"),
        ("H", Reply::Welcome(_, p)) => {
            [p.keep, p.resume, p.share] == ["keep", "resume", "share"].map(lists)
        }
        ("M", Reply::Moved(address)) => Some(address) == Address::parse(&bytes("addr")),
        ("E", Reply::Refused(Refusal { code, text })) => {
            code == bytes("code") && text == bytes("text")
        }
        _ => false,
    }
}

#[test]
fn answers() {
    for vector in vectors("answers") {
        let mut lines = Lines::default();
        lines.feed(&unhex(&vector["hex"]));
        let (answer, expected) = (lines.next().and_then(Answer::parse), &vector["answer"]);
        assert_eq!(answer.is_none(), expected.is_null(), "{vector}");
        if let Some(Answer { op, key, reply }) = answer {
            assert_eq!(vec![op], field(expected, "for").unwrap_or("?".into()), "{vector}");
            assert_eq!(key, field(expected, "key").unwrap_or("?".into()), "{vector}");
            assert!(is_reply(reply, expected), "{vector}");
        }
    }
}

#[test]
fn lines_cut_at_every_position() {
    for vector in vectors("lines") {
        let stream = unhex(&vector["hex"]);
        let expected = vector["lines"].as_array().unwrap();
        let expected: Vec<_> = expected.iter().map(|line| unhex(&line["hex"])).collect();
        for cut in 0..=stream.len() {
            let (mut lines, mut found) = (Lines::default(), Vec::new());
            for part in [&stream[..cut], &stream[cut..]] {
                lines.feed(part);
                found.extend(std::iter::from_fn(|| lines.next().map(Vec::from)));
            }
            assert_eq!(found, expected, "{} at {cut}", vector["name"]);
            assert_eq!(lines.overflowed(), vector["too_long"], "{} at {cut}", vector["name"]);
        }
    }
}

#[test]
fn seconds() {
    for vector in vectors("seconds") {
        let mut line = Vec::new();
        Command::Keep { token: 1, lease: vector["ms"].as_u64().map(ms) }.encode(
            &[b"k"],
            b"",
            &mut line,
        );
        assert_eq!(line, format!("K k 1 {}\n", vector["shortest"].as_str().unwrap()).as_bytes());
    }
}

#[test]
fn codes() {
    for vector in vectors("codes") {
        let refusal = Refusal { code: &field(&vector, "code").unwrap(), text: b"" };
        assert_eq!(refusal.had_no_effect(), vector["no_effect"], "{vector}");
    }
    assert!(!Refusal { code: b"unheard-of", text: b"" }.had_no_effect());
}

#[test]
fn spellings_of_an_address() {
    let parse = |text: &str| Address::parse(text.as_bytes()).unwrap();
    assert_eq!(parse("[::ffff:127.0.0.1]:7").to_string(), "127.0.0.1:7");
    assert_eq!(parse("[0:0::1]:7").to_string(), "[::1]:7");
    assert_eq!(parse("Lock1:7"), parse("lock1:7"));
    assert!(
        ["127.0.0.9:7", "[::1]:7", "x.localhost.:7"].map(parse).iter().all(Address::is_loopback)
    );
    assert!(!parse("localhost.example:7").is_loopback());
}

#[test]
fn keys() {
    for vector in vectors("keys") {
        assert_eq!(crate::key_of(vector["text"].as_str().unwrap()), vector["key"]);
    }
    assert!(crate::key::validate_key("a b").unwrap_err().to_string().contains("key_of"));
}

#[test]
fn secret_files() {
    for vector in list("server/internal/settings/config/testdata/secrets.json") {
        match crate::driver::secret::parse(
            &field(&vector, "file").unwrap_or_else(|| unhex(&vector["hex"])),
        ) {
            Ok(secret) => assert_eq!(vector["secrets"][0], str::from_utf8(secret).unwrap()),
            Err(error) => {
                assert!(error.contains(vector["error"].as_str().unwrap()), "{error}");
                assert!(!error.contains("sesame"));
            }
        }
    }
    let endless = crate::driver::secret::Secret::File("/dev/zero".into()).load().unwrap_err();
    assert_eq!(endless.to_string(), "/dev/zero: it has more than 64 KiB: give the right file");
}

fn value_lines() -> Value {
    let json = std::fs::read("../../protocol/testdata/vectors/value-lines.json").unwrap();
    serde_json::from_slice(&json).unwrap()
}

#[test]
fn lines_with_values() {
    let vectors = value_lines();
    for vector in vectors["requests"].as_array().unwrap() {
        let Some(request) = vector.get("request") else { continue };
        let [key, value] = ["key", "value"].map(|name| field(request, name).unwrap_or_default());
        let mut line = Vec::new();
        command(request).encode(&[&key], &value, &mut line);
        let expected = field(vector, "shortest").or(field(vector, "line")).unwrap();
        assert_eq!(line.trim_ascii_end(), expected, "{vector}");
    }
    for vector in vectors["answers"].as_array().unwrap() {
        let line = field(vector, "line").unwrap();
        let fits = Answer::parse(&line).map(|answer| is_reply(answer.reply, &vector["answer"]));
        assert_eq!(fits, vector.get("answer").map(|_| true), "{vector}");
    }
}

#[test]
fn values() {
    for vector in vectors("values") {
        let (value, wire) = (unhex(&vector["hex"]), field(&vector, "wire").unwrap());
        let mut line = Vec::new();
        Command::Ping.encode(&[], &value, &mut line);
        assert_eq!(line, [b"P ", &wire[..], b"\n"].concat());
        let line = [b"W k 7 1 1 ", &wire[..]].concat();
        assert!(
            matches!(Answer::parse(&line).unwrap().reply, Reply::Held(held) if held.value == value)
        );
    }
}

#[tokio::test]
async fn variables() {
    for vector in vectors("variables") {
        let name = vector["name"].as_str().unwrap();
        let warning = |meant| format!("{name} is no setting and is ignored: did you mean {meant}?");
        for addresses in [None, Some(("STILE_ADDRS".into(), "127.0.0.1".into()))] {
            let is_refused = vector["refused"] == true && addresses.is_none();
            // The wrong name of the client ends `connect` before it dials.
            let variables = [(name.into(), "sesame".into()), ("STILE_NAME".into(), "a b".into())];
            let builder = crate::Builder::from_variables(variables.into_iter().chain(addresses));
            warnings();
            let error = builder.connect().await.unwrap_err().to_string();
            let blamed = if is_refused { name } else { "STILE_NAME" };
            assert!(error.starts_with(&format!("{blamed}: ")), "{name}: {error}");
            let meant = vector["means"].as_str().filter(|_| !is_refused);
            assert_eq!(warnings(), Vec::from_iter(meant.map(warning)));
        }
    }
}

#[test]
fn claims() {
    for vector in vectors("claims") {
        let token = vector["token"].as_str().unwrap().parse().unwrap();
        let claim = crate::resume::claim_key(vector["key"].as_str().unwrap(), token);
        assert_eq!(vector["claim"], claim);
    }
}

#[cfg(feature = "calendar")]
#[test]
fn periods() {
    use crate::Period;
    for vector in vectors("periods") {
        let time = |name: &str| humantime::parse_rfc3339(vector[name].as_str().unwrap()).unwrap();
        let period = match vector["every"].as_str().unwrap() {
            "day" => Period::day,
            "week" => Period::week,
            _ => Period::month,
        };
        let span = period(vector["zone"].as_str()).span(time("now"), None).unwrap();
        assert_eq!(span.until, time("until"), "{vector}");
    }
    let unknown = Period::day(Some("Mars/Olympus")).span(std::time::SystemTime::now(), None);
    assert!(unknown.is_err_and(|error| error.to_string().contains("Mars/Olympus")));
}

#[cfg(feature = "calendar")]
#[test]
fn records() {
    use crate::Period;
    for vector in vectors("records") {
        let time = |name: &str| humantime::parse_rfc3339(vector[name].as_str().unwrap()).unwrap();
        let period = match (vector["every"].as_str(), vector["minutes"].as_u64()) {
            (Some("day"), _) => Period::day(None),
            (Some("week"), _) => Period::week(None),
            (Some(_), _) => Period::month(None),
            (None, Some(minutes)) => Period::minutes(minutes as u32, None),
            (None, None) => ms(vector["duration_ms"].as_u64().unwrap()).into(),
        };
        let length = time("until").duration_since(time("at")).unwrap();
        assert_eq!(vector["longer"], length > period.longest_record(), "{vector}");
    }
}

#[cfg(feature = "calendar")]
#[test]
fn clock_periods() {
    use crate::Period;
    for vector in vectors("clock-periods") {
        let time = |name: &str| humantime::parse_rfc3339(vector[name].as_str().unwrap()).unwrap();
        let period = match vector["minutes"].as_u64().unwrap() {
            60 => Period::hour(vector["zone"].as_str()),
            minutes => Period::minutes(minutes as u32, vector["zone"].as_str()),
        };
        for fraction in [0, 999] {
            let span = period.span(time("now") + ms(fraction), None).unwrap();
            assert_eq!(span.until, time("until"), "{vector}");
        }
    }
    for minutes in [0, 7, 45, 120] {
        let span = Period::minutes(minutes, Some("UTC")).span(std::time::SystemTime::now(), None);
        let error = span.err().unwrap().to_string();
        assert!(error.contains("does not divide an hour") && error.contains("such as an hour"));
    }
}

#[test]
fn holdings() {
    for vector in vectors("holdings") {
        let holding = Holding::parse(&field(&vector, "line").unwrap());
        assert_eq!(holding.as_ref().map(Holding::to_string).as_deref(), vector["text"].as_str());
        if let Some(holding) = holding {
            assert_eq!(vector["by"], holding.by().unwrap_or_default());
            assert_eq!(vector["held_ms"], holding.held_for.as_millis() as u64);
            assert_eq!(vector["waiting"], holding.waiting);
        }
    }
}

/// A fuzzer: the parsers get good input with random changes. `ROUNDS=9000000` tries more.
#[test]
fn parsers_survive_damaged_input() {
    let seeds = [
        "W door 7 29.5 3 =two~`words later held=10.75 waiting=3 by=ann",
        "once until=2026-12-27T00:00:00.000Z at=2026-12-26T03:00:07.250Z by=backup@host:17",
        "new\r\n\r\n old \n",
    ];
    let (mut dice, mut accepted) = (Dice(1), [0; 3]);
    for round in 0..std::env::var("ROUNDS").map_or(20_000, |rounds| rounds.parse().unwrap()) {
        let mut input = Vec::from(seeds[round % 3]);
        for _ in 0..dice.roll(4) {
            let at = dice.roll(input.len() as u64) as usize;
            match dice.roll(3) {
                0 => _ = input.remove(at),
                1 => input.insert(at, input[dice.roll(input.len() as u64) as usize]),
                _ => input[at] = dice.roll(256) as u8,
            }
        }
        accepted[0] += u32::from(Answer::parse(&input).is_some());
        if let Some(holding) = Holding::parse(&input) {
            assert!(holding.to_string().bytes().all(|byte| matches!(byte, b' '..=b'~')));
        }
        accepted[1] += u32::from(crate::Record::parse(&input).is_some());
        if let Ok(secret) = crate::driver::secret::parse(&input) {
            crate::driver::secret::Secret::validate(secret).unwrap();
            accepted[2] += 1;
        }
    }
    assert!(!accepted.contains(&0));
}
