//! Guesses which texts of an imported job are credentials.

/// Guesses whether a command contains a credential itself, rather than a variable that holds one.
pub(crate) fn has_credential(command: &str) -> bool {
    let words: Vec<&str> = command.split_whitespace().map(|word| word.trim_matches(['\'', '"'])).collect();
    let runs = |program: &str| words.iter().any(|word| word.contains(program));
    let (is_mysql, is_curl) = (runs("mysql") || runs("mariadb"), runs("curl"));
    let previous_words = std::iter::once("").chain(words.iter().copied());
    previous_words.zip(&words).filter(|(_, word)| !word.contains('$')).any(|(previous, word)| {
        word.split_once('=').is_some_and(|(name, value)| is_credential(name, value))
            || is_credential("", word)
            || (is_mysql && word.starts_with("-p") && word.len() > 2)
            || (is_curl && matches!(previous, "-u" | "--user") && word.contains(':'))
            || matches!(previous, "--password" | "--token" | "Bearer")
    })
}

/// Guesses from the name, or from a URL with a password, whether a variable is a credential.
pub(crate) fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let is_location = ["FILE", "PATH", "_DIR", "_SOCK"].iter().any(|end| name.ends_with(end));
    let is_named =
        ["PASS", "SECRET", "TOKEN", "CREDENTIAL", "WEBHOOK"].iter().any(|part| name.contains(part))
            || name
                .split(['_', '-'])
                .any(|word| word.ends_with("KEY") || ["PW", "PWD", "AUTH", "DSN"].contains(&word));
    let login = value.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    !value.is_empty() && ((is_named && !is_location) || login.is_some_and(|(login, _)| login.contains(':')))
}
