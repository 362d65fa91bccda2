//! The value types of settings, and how each is parsed and formatted as TOML.
//!
//! The file has typed values, while the environment and flags have only strings; each type parses both. A
//! parse error is a lower-case phrase that describes the valid values.

use std::net::SocketAddr;
use std::path::PathBuf;

use ::config::ValueKind;
use raftsman_domain::Millis;
use raftsman_net::tls::Mode as TlsMode;
use raftsman_protocol::size::parse_size;
use raftsman_state_machine::schema::target::WriteOnly;

use crate::node_state::token_format::TokenText;
use crate::single_node::parse_first_token;
use reqwest::Url;

/// A type that a setting can have.
pub(super) trait Setting: Sized {
    /// Parses a value from any source.
    ///
    /// # Errors
    /// Returns the invalid value and a description of the valid ones.
    fn read(given: &ValueKind) -> Result<Self, String>;

    /// Formats the value in TOML syntax.
    fn toml(&self) -> String;
}

/// Whether callers must authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMode {
    Off,
    Token,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}

/// How the connection to the mail server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SmtpSecurity {
    StartTls,
    Tls,
    Plain,
}

/// A number of bytes, written as `64MiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

impl Size {
    pub const fn mib(mib: u64) -> Size {
        Size(mib << 20)
    }

    /// Returns the size as a `usize`, saturating on overflow.
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

const SIZE_UNITS: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

impl std::fmt::Display for Size {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let exact = SIZE_UNITS.iter().find(|(_, unit)| self.0 != 0 && self.0.is_multiple_of(*unit));
        let (name, unit) = exact.unwrap_or(&("B", 1));
        write!(f, "{}{name}", self.0 / unit)
    }
}

impl std::str::FromStr for Size {
    type Err = String;
    fn from_str(text: &str) -> Result<Size, String> {
        let wrong = || format!("is {text:?}; expected a size such as 512KiB, 64MiB or 2GiB");
        parse_size(text).map(Size).ok_or_else(wrong)
    }
}

/// Formats a value for an error message, the way that the user wrote it.
fn shown(given: &ValueKind) -> String {
    match given {
        ValueKind::String(text) => format!("{text:?}"),
        ValueKind::Table(_) => "a section".into(),
        ValueKind::Array(items) => format!("a list of {}", items.len()),
        ValueKind::Nil
        | ValueKind::Boolean(_)
        | ValueKind::I64(_)
        | ValueKind::I128(_)
        | ValueKind::U64(_)
        | ValueKind::U128(_)
        | ValueKind::Float(_) => given.to_string(),
    }
}

/// Returns the value if it is a string. `expected` describes the valid values for the error.
fn text<'a>(given: &'a ValueKind, expected: &str) -> Result<&'a str, String> {
    match given {
        ValueKind::String(text) => Ok(text),
        ValueKind::Nil
        | ValueKind::Boolean(_)
        | ValueKind::I64(_)
        | ValueKind::I128(_)
        | ValueKind::U64(_)
        | ValueKind::U128(_)
        | ValueKind::Float(_)
        | ValueKind::Table(_)
        | ValueKind::Array(_) => Err(format!("is {}; expected {expected}", shown(given))),
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

impl Setting for String {
    fn read(given: &ValueKind) -> Result<String, String> {
        text(given, "a quoted string").map(str::to_owned)
    }
    fn toml(&self) -> String {
        quoted(self)
    }
}

/// The URL of an HTTP proxy, or an empty text. Its user and password appear in no output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyUrl(pub(super) WriteOnly);

impl Setting for ProxyUrl {
    fn read(given: &ValueKind) -> Result<ProxyUrl, String> {
        // An unescaped `/`, `?` or `#` in a password ends the host early, and the rest would be shown.
        let is_proxy = |url: Url| {
            let is_only_host = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
            matches!(url.scheme(), "http" | "https") && is_only_host
        };
        match text(given, "a URL") {
            Ok(url) if url.is_empty() || Url::parse(url).is_ok_and(is_proxy) => {
                Ok(ProxyUrl(WriteOnly::new(url.to_owned())))
            }
            _ => Err("is invalid; expected a URL such as http://proxy.example:3128, in which a user and a password \
                      are percent-encoded"
                .into()),
        }
    }
    fn toml(&self) -> String {
        match Url::parse(self.0.reveal()) {
            Ok(url) if !url.username().is_empty() || url.password().is_some() => {
                let host = url.authority().rsplit('@').next().unwrap_or_default();
                quoted(&format!("{}://***@{host}", url.scheme()))
            }
            _ => quoted(self.0.reveal()),
        }
    }
}

/// An API token that the operator has chosen. Its secret is never shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChosenToken(pub(super) Option<TokenText>);

impl Setting for ChosenToken {
    fn read(given: &ValueKind) -> Result<ChosenToken, String> {
        match text(given, "a token")? {
            "" => Ok(ChosenToken(None)),
            token => parse_first_token(token).map(Some).map(ChosenToken),
        }
    }
    fn toml(&self) -> String {
        quoted(&self.0.as_ref().map(|token| format!("{token:?}")).unwrap_or_default())
    }
}

impl Setting for PathBuf {
    fn read(given: &ValueKind) -> Result<PathBuf, String> {
        text(given, "a path in quotes").map(PathBuf::from)
    }
    fn toml(&self) -> String {
        quoted(&self.to_string_lossy())
    }
}

impl Setting for Millis {
    fn read(given: &ValueKind) -> Result<Millis, String> {
        let expected = "a duration such as \"250ms\", \"10s\", \"5m\", \"2h\" or \"7d\"";
        text(given, expected)?.parse().map_err(|_| format!("is {}; expected {expected}", shown(given)))
    }
    fn toml(&self) -> String {
        let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];
        let exact = units.iter().find(|(ms, _)| !self.is_zero() && self.get().is_multiple_of(*ms));
        let (ms, name) = exact.unwrap_or(&(1, "ms"));
        format!("\"{}{name}\"", self.get() / ms)
    }
}

impl Setting for Size {
    fn read(given: &ValueKind) -> Result<Size, String> {
        text(given, "a size such as \"512KiB\", \"64MiB\" or \"2GiB\"")?.parse()
    }
    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

impl Setting for SocketAddr {
    fn read(given: &ValueKind) -> Result<SocketAddr, String> {
        let expected = "an IP address and port such as \"127.0.0.1:5870\" or \"[::1]:5870\"";
        text(given, expected)?.parse().map_err(|_| format!("is {}; expected {expected}", shown(given)))
    }
    fn toml(&self) -> String {
        format!("\"{self}\"")
    }
}

impl Setting for bool {
    fn read(given: &ValueKind) -> Result<bool, String> {
        match given {
            ValueKind::Boolean(is) => Ok(*is),
            ValueKind::String(text) if text == "true" => Ok(true),
            ValueKind::String(text) if text == "false" => Ok(false),
            ValueKind::String(_)
            | ValueKind::Nil
            | ValueKind::I64(_)
            | ValueKind::I128(_)
            | ValueKind::U64(_)
            | ValueKind::U128(_)
            | ValueKind::Float(_)
            | ValueKind::Table(_)
            | ValueKind::Array(_) => Err(format!("is {}; expected true or false", shown(given))),
        }
    }
    fn toml(&self) -> String {
        self.to_string()
    }
}

impl Setting for u64 {
    fn read(given: &ValueKind) -> Result<u64, String> {
        let number = match given {
            ValueKind::I64(number) => u64::try_from(*number).ok(),
            ValueKind::U64(number) => Some(*number),
            ValueKind::I128(number) => u64::try_from(*number).ok(),
            ValueKind::U128(number) => u64::try_from(*number).ok(),
            ValueKind::String(text) => text.parse().ok(),
            ValueKind::Nil
            | ValueKind::Boolean(_)
            | ValueKind::Float(_)
            | ValueKind::Table(_)
            | ValueKind::Array(_) => None,
        };
        number.ok_or_else(|| format!("is {}; expected a non-negative integer", shown(given)))
    }
    fn toml(&self) -> String {
        self.to_string()
    }
}

const EXPECTED_LIST: &str = "a list such as [\"n1:5871\", \"n2:5871\"]";

/// Returns whether `text` is a TOML list, as opposed to an address such as `[::1]:5870`.
fn is_list(text: &str) -> bool {
    let items = text.trim().strip_prefix('[').map(str::trim_start);
    items.is_some_and(|items| items.starts_with(['"', '\'', ']']))
}

/// Parses a TOML list of strings.
fn parse_list(text: &str) -> Option<Vec<String>> {
    let table: toml::Table = toml::from_str(&format!("list = {text}")).ok()?;
    let items = table.get("list")?.as_array()?;
    items.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}

impl Setting for Vec<String> {
    /// Accepts a list of strings or one comma-separated string. A TOML list may also arrive as a string, as
    /// it does from a flag.
    fn read(given: &ValueKind) -> Result<Vec<String>, String> {
        match given {
            ValueKind::Array(items) => items.iter().map(|item| String::read(&item.kind)).collect(),
            ValueKind::String(text) if text.trim().is_empty() => Ok(Vec::new()),
            ValueKind::String(text) if is_list(text) => {
                parse_list(text).ok_or_else(|| format!("is {}; expected {EXPECTED_LIST}", shown(given)))
            }
            ValueKind::String(text) => Ok(text.split(',').map(|item| item.trim().to_owned()).collect()),
            ValueKind::Nil
            | ValueKind::Boolean(_)
            | ValueKind::I64(_)
            | ValueKind::I128(_)
            | ValueKind::U64(_)
            | ValueKind::U128(_)
            | ValueKind::Float(_)
            | ValueKind::Table(_) => Err(format!("is {}; expected {EXPECTED_LIST}", shown(given))),
        }
    }
    fn toml(&self) -> String {
        format!("[{}]", self.iter().map(|item| quoted(item)).collect::<Vec<_>>().join(", "))
    }
}

macro_rules! word {
    ($type:ident { $($word:literal $variant:ident),* }) => {
        impl Setting for $type {
            fn read(given: &ValueKind) -> Result<$type, String> {
                let right = [$(concat!('"', $word, '"')),*].join(" or ");
                match text(given, &right)? {
                    $($word => Ok($type::$variant),)*
                    _ => Err(format!("is {}; expected {right}", shown(given))),
                }
            }
            fn toml(&self) -> String {
                match self { $($type::$variant => concat!('"', $word, '"').into()),* }
            }
        }
    };
}

word!(TlsMode { "off" Off, "allow" Allow, "prefer" Prefer, "require" Require });
word!(AuthMode { "off" Off, "token" Token });
word!(SmtpSecurity { "starttls" StartTls, "tls" Tls, "plain" Plain });
word!(LogFormat { "text" Text, "json" Json });

#[cfg(test)]
mod tests {
    use super::*;

    fn read<S: Setting>(text: &str) -> Result<String, String> {
        S::read(&ValueKind::String(text.into())).map(|setting| setting.toml())
    }

    #[test]
    fn values_round_trip_through_toml() {
        assert_eq!(read::<Millis>("90s"), Ok("\"90s\"".into()));
        assert_eq!(read::<Millis>("600s"), Ok("\"10m\"".into()));
        assert_eq!(read::<Millis>("0s"), Ok("\"0ms\"".into()));
        assert_eq!(read::<Size>("1024KiB"), Ok("\"1MiB\"".into()));
        assert_eq!(read::<Size>("20 gib"), Ok("\"20GiB\"".into()));
        assert_eq!(read::<Size>("2kB"), Ok("\"2000B\"".into()));
        assert_eq!(read::<Size>("1000B"), Ok("\"1000B\"".into()));
        assert_eq!(read::<Vec<String>>("a:1, b:2"), Ok("[\"a:1\", \"b:2\"]".into()));
        assert_eq!(read::<Vec<String>>(" [ 'a:1', \"b:2\" ]"), Ok("[\"a:1\", \"b:2\"]".into()));
        assert_eq!(read::<Vec<String>>("[]"), Ok("[]".into()));
        assert_eq!(read::<Vec<String>>("[::1]:5,[::2]:5"), Ok("[\"[::1]:5\", \"[::2]:5\"]".into()));
        assert!(read::<Vec<String>>("[\"a:1\"").is_err());
        assert_eq!(read::<TlsMode>("prefer"), Ok("\"prefer\"".into()));
        assert_eq!(read::<SocketAddr>("[::1]:5870"), Ok("\"[::1]:5870\"".into()));
        assert_eq!(read::<PathBuf>("C:\\\"x\""), Ok("\"C:\\\\\\\"x\\\"\"".into()));
    }

    #[test]
    fn parse_error_describes_valid_values() {
        expect_test::expect![[r#"
            is "soon"; expected a duration such as "250ms", "10s", "5m", "2h" or "7d"
            is 10; expected a duration such as "250ms", "10s", "5m", "2h" or "7d"
            is "64M"; expected a size such as 512KiB, 64MiB or 2GiB
            is "99999999999GiB"; expected a size such as 512KiB, 64MiB or 2GiB
            is "localhost"; expected an IP address and port such as "127.0.0.1:5870" or "[::1]:5870"
            is -1; expected a non-negative integer
            is "yes"; expected true or false
            is "on"; expected "off" or "token""#]]
        .assert_eq(
            &[
                read::<Millis>("soon").unwrap_err(),
                Millis::read(&ValueKind::I64(10)).unwrap_err(),
                read::<Size>("64M").unwrap_err(),
                read::<Size>("99999999999GiB").unwrap_err(),
                read::<SocketAddr>("localhost").unwrap_err(),
                u64::read(&ValueKind::I64(-1)).unwrap_err(),
                read::<bool>("yes").unwrap_err(),
                read::<AuthMode>("on").unwrap_err(),
            ]
            .join("\n"),
        );
    }
}
