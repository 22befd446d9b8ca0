//! The grammar of a URL, and its precedence (SPEC.md 13.36).

use serde_json::Value;

use super::Dice;
use crate::machine::url::Url;
use crate::{Builder, Client, Error, ErrorKind};

fn vectors() -> Value {
    let json = std::fs::read("../../protocol/testdata/vectors/urls.json").unwrap();
    serde_json::from_slice(&json).unwrap()
}

#[track_caller]
fn assert_refused<'a>(error: &Error, words: impl IntoIterator<Item = &'a str>) {
    let text = format!("{error} {error:?}");
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert!(words.into_iter().all(|word| text.contains(word)), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

#[cfg(feature = "tls")]
mod with_tls {
    use std::{env, fs, process};

    use serde_json::json;

    use super::*;
    use crate::Result;
    use crate::builder::parse_addresses;
    use crate::tests::vectors::unhex;
    use crate::tls_settings::TlsSettings;

    /// Returns what a new connection would use, in the form of the vectors.
    fn in_use(mut builder: Builder, certificates: &Value) -> Result<Value> {
        assert!(!format!("{builder:?}").contains("hunter2"));
        let variables = builder.apply_url_and_variables()?;
        let tls = TlsSettings::new(variables, builder.tcp.url.clone())?;
        let authorities = tls.as_ref().map(TlsSettings::authorities).transpose()?.flatten();
        let name =
            |der: &[u8]| ["one", "two"].into_iter().find(|name| unhex(&certificates[name]) == der);
        let secret = builder.tcp.current_secret().map(|secret| secret.load().unwrap());
        Ok(json!({
            "tls": tls.is_some(),
            "addresses": Vec::from_iter(parse_addresses(&builder.addresses)?.iter().map(ToString::to_string)),
            "secret": secret.map(|bytes| String::from_utf8(bytes).unwrap()),
            "ca": authorities.map(|all| Vec::from_iter(all.iter().map(|der| name(der)))),
        }))
    }

    #[track_caller]
    fn assert_parts(actual: &Value, expected: &Value) {
        for part in ["tls", "addresses", "secret", "ca"] {
            assert_eq!(actual[part], expected[part], "{expected}");
        }
    }

    #[test]
    fn urls() {
        let all = vectors();
        for vector in all["urls"].as_array().unwrap() {
            let actual =
                in_use(Client::builder(vector["url"].as_str().unwrap()), &all["certificates"]);
            if vector["refused"] == true {
                assert_refused(&actual.expect_err(&vector.to_string()), ["invalid URL"]);
            } else {
                assert_parts(&actual.unwrap(), vector);
            }
        }
    }

    #[test]
    fn settings() {
        let all = vectors();
        let dir = env::temp_dir().join(format!("stile-settings-{}", process::id()));
        fs::create_dir_all(&dir).unwrap();
        for vector in all["settings"].as_array().unwrap() {
            let variables = vector["variables"].as_object().unwrap().iter().map(|(name, value)| {
                let value = value.as_str().unwrap();
                let Some(content) = vector["files"][value].as_str() else {
                    return (name.into(), value.into());
                };
                fs::write(dir.join(value), content).unwrap();
                (name.into(), dir.join(value).into())
            });
            let option = vector["option"].as_str();
            let builder =
                option.map_or_else(|| Builder::from_variables(variables), Client::builder);
            let actual = in_use(builder, &all["certificates"]);
            if let Some(list) = option.filter(|option| !option.contains('@')) {
                // A client that gets its addresses from the program reads no variable at all.
                let addresses = parse_addresses(list)
                    .unwrap()
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>();
                assert_parts(&actual.unwrap(), &json!({"tls": false, "addresses": addresses}));
            } else if let Some(names) = vector["refused"].as_array() {
                let error = actual.expect_err(&vector.to_string());
                assert_refused(&error, names.iter().map(|name| name.as_str().unwrap()));
            } else {
                assert_parts(&actual.unwrap(), &vector["result"]);
            }
        }
        fs::remove_dir_all(dir).unwrap();
    }
}

#[cfg(not(feature = "tls"))]
#[tokio::test]
async fn tls_that_cannot_be_had_is_an_error() {
    let builder = Client::builder("stiles://hunter2@127.0.0.1:1").plaintext(true);
    assert_refused(&builder.connect().await.unwrap_err(), ["stiles://", "feature `tls`"]);
}

#[tokio::test]
async fn url_in_the_wrong_variable_is_not_shown() {
    for suffix in "SECRET SECRET_FILE URL_FILE TLS NAME RETRY_FOR PLAINTEXT URI".split(' ') {
        let name = format!("STILE_{suffix}");
        let builder = Builder::from_variables([((&name).into(), "stile://hunter2@lock1".into())]);
        assert_refused(&builder.connect().await.unwrap_err(), [&*name]);
    }
    let builder = Client::builder("127.0.0.1:1").name("stile://hunter2@lock1");
    assert!(!format!("{builder:?}").contains("hunter2"));
}

#[test]
fn random_url_is_read_or_refused_without_its_secret() {
    let (all, mut dice, mut parsed) = (vectors(), Dice(1), 0);
    let seeds = all["urls"].as_array().unwrap();
    let pieces: Vec<_> = "@:/,?%[]=.-_ \n+0Aaé".chars().collect();
    for _ in 0..5000 {
        let mut pick = |count: usize| dice.roll(count as u64) as usize;
        let mut text: Vec<_> = seeds[pick(seeds.len())]["url"].as_str().unwrap().chars().collect();
        let at = pick(text.len());
        text.splice(at..at + pick(2), [pieces[pick(pieces.len())]]);
        match Url::parse(&String::from_iter(text)) {
            Ok(_) => parsed += 1,
            Err(error) => assert_refused(&error, []),
        }
    }
    assert!(parsed > 10, "{parsed}");
}
