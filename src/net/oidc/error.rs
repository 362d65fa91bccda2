//! The error of a login or a diagnosis. Its text is shown to the person who logs in, so it never contains a secret.

/// The maximum length of text from the provider in a message.
const QUOTE_CHARS_MAX: usize = 300;

/// What failed, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; {fix}")]
pub struct OidcError {
    pub cause: Cause,
    pub problem: String,
    pub fix: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The provider is unreachable, or its settings and ours do not fit together.
    Provider,
    /// This login is invalid.
    Login,
}

impl OidcError {
    pub(crate) fn provider(problem: impl Into<String>, fix: impl Into<String>) -> OidcError {
        OidcError { cause: Cause::Provider, problem: problem.into(), fix: fix.into() }
    }

    pub(crate) fn login(problem: impl Into<String>, fix: impl Into<String>) -> OidcError {
        OidcError { cause: Cause::Login, problem: problem.into(), fix: fix.into() }
    }
}

/// Quotes and shortens text that came from outside.
pub(super) fn quote(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTE_CHARS_MAX).collect::<String>())
}

/// Describes an OAuth error by its code and its optional description.
pub(super) fn describe_oauth_error(code: &str, description: Option<&str>) -> String {
    quote(&description.map_or_else(|| code.to_owned(), |description| format!("{code}: {description}")))
}
