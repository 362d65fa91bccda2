//! Redacts tokens, passwords and the parts of URLs that may contain secrets.
//!
//! It prefers to redact too much. A URL keeps only its scheme and host, because webhook URLs have their
//! secret in the path.

const REDACTED: &str = "***";
/// Prefixes that are directly followed by a secret. Matching ignores case.
const SECRET_PREFIXES: [&str; 4] = ["rft_", "bearer ", "basic ", "token="];
/// Names, or name prefixes, of settings whose values are secret.
const SECRET_NAMES: [&str; 5] = ["password", "passwd", "secret", "api_key", "apikey"];
/// A setting whose name contains this holds a file path, which is useful for diagnosis and is not redacted.
const PATH_MARKER: &str = "_file";

pub(super) fn redacted(text: &str) -> String {
    text.split_inclusive('\n').map(|line| redact_secrets(&redact_urls(line))).collect()
}

fn redact_urls(line: &str) -> String {
    let mut left = line;
    let mut out = String::with_capacity(line.len());
    while let Some(at) = left.find("://") {
        let (before, rest) = left.split_at(at + 3);
        out.push_str(before);
        // Punctuation belongs to the URL unless it is at the end, as do the brackets of an IPv6 address.
        let word = rest.split(|c: char| c.is_whitespace() || "\"<>`".contains(c)).next().unwrap_or(rest);
        let end = word.trim_end_matches(['\'', ',', ')', ']', '}']).len();
        let (url, after) = rest.split_at(end);
        let (host, path) = url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()));
        // The password may itself contain an @.
        out.push_str(host.rsplit_once('@').map_or(host, |(_, host)| host));
        if path.len() > 1 {
            out.push('/');
            out.push_str(REDACTED);
        } else {
            out.push_str(path);
        }
        left = after;
    }
    out.push_str(left);
    out
}

fn redact_secrets(line: &str) -> String {
    let lower = line.to_ascii_lowercase();
    let (mut out, mut from) = (String::with_capacity(line.len()), 0);
    while let Some((at, word)) = next_marker(&lower, from) {
        let after = at + word.len();
        let name_ends = |c: char| !(c.is_ascii_alphanumeric() || "_-".contains(c));
        let length =
            lower[after..].find(name_ends).filter(|_| SECRET_NAMES.contains(&word)).unwrap_or_default();
        let name_end = after + length;
        if lower[after..name_end].contains(PATH_MARKER) {
            out.push_str(&line[from..name_end]);
            from = name_end;
            continue;
        }
        // `password = "x"`, `"password": "x"`, `password=x`
        let value = lower[name_end..].trim_start_matches([' ', '"', '\'', '=', ':', '[']);
        let begin = lower.len() - value.len();
        let quoted = line[name_end..begin].ends_with(['"', '\'']);
        let ends = |c: char| match quoted {
            true => c == '"' || c == '\'',
            false => c.is_whitespace() || "\"',;&)}]".contains(c),
        };
        let length = value.find(ends).unwrap_or(value.trim_end().len());
        out.push_str(&line[from..begin]);
        if length > 0 {
            out.push_str(REDACTED);
        }
        from = begin + length;
    }
    out.push_str(&line[from..]);
    out
}

/// Finds the first secret prefix or secret name at or after `from`.
fn next_marker(lower: &str, from: usize) -> Option<(usize, &'static str)> {
    let words = SECRET_PREFIXES.iter().chain(&SECRET_NAMES);
    words.filter_map(|word| Some((lower[from..].find(word)? + from, *word))).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_redacted_and_other_text_is_unchanged() {
        let lines = [
            "a token rft_k3x9q2ab_SECRET was refused from 10.0.0.7",
            "authorization: Bearer SECRET, next",
            "alarms.webhooks = [\"ops=https://hooks.example/services/SECRET?x=SECRET\"]",
            "smtp://bob:SE@CRET@mail.example:587 is down",
            "{\"password\":\"SECRET with blanks\",\"port\":587}",
            "mail.password = \"SECRET\"    # file",
            "(http://[::1]:80/hook?to=a,b&key=SECRET), http://[::1], http://bob:SE)'SE@host",
            "url?token=SECRET&user=bob",
            "alarms.mail_password_file = \"/etc/raftsman/mail\"",
            "see http://127.0.0.1:5870/ and raft.heartbeat = \"50ms\"",
        ];
        let output = redacted(&lines.join("\n"));
        assert!(!output.contains("SE"), "{output}");
        expect_test::expect![[r#"
            a token rft_*** was refused from 10.0.0.7
            authorization: Bearer ***, next
            alarms.webhooks = ["ops=https://hooks.example/***"]
            smtp://mail.example:587 is down
            {"password":"***","port":587}
            mail.password = "***"    # file
            (http://[::1]:80/***), http://[::1], http://host
            url?token=***&user=bob
            alarms.mail_password_file = "/etc/raftsman/mail"
            see http://127.0.0.1:5870/ and raft.heartbeat = "50ms""#]]
        .assert_eq(&output);
    }
}
