//! Reduces an HTML page, such as a server's error page, to the text that a person would read.

/// The elements whose content a browser does not show.
const HIDDEN: [&str; 4] = ["script", "style", "svg", "template"];
const ENTITIES: [(&str, &str); 7] = [
    ("&nbsp;", " "),
    ("&lt;", "<"),
    ("&gt;", ">"),
    ("&quot;", "\""),
    ("&#39;", "'"),
    ("&#x27;", "'"),
    ("&amp;", "&"),
];

/// Returns the title and the visible text of a page as one line, or any other text unchanged. The page may be cut off anywhere.
pub fn page_text(text: &str) -> String {
    // Only ASCII letters change, so both texts have the same positions.
    let lower = text.to_ascii_lowercase();
    if !is_page(&lower) {
        return text.to_owned();
    }
    let (mut parts, mut at) = (Vec::<String>::new(), 0);
    while at < text.len() {
        let tag = lower[at..].find('<').map_or(text.len(), |offset| at + offset);
        let part =
            text[at..tag].trim_start_matches('\u{feff}').split_whitespace().collect::<Vec<_>>().join(" ");
        // The heading usually repeats the title.
        if !part.is_empty() && parts.first() != Some(&part) {
            parts.push(part);
        }
        at = tag + markup_length(&lower[tag..]);
    }
    ENTITIES.iter().fold(parts.join(" "), |text, (entity, meaning)| text.replace(entity, meaning))
}

fn is_page(lower: &str) -> bool {
    let start = lower.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    ["<!doctype html", "<html", "<head", "<body", "<title", "<h1"].iter().any(|tag| start.starts_with(tag))
        || (["<?xml", "<!--"].iter().any(|tag| start.starts_with(tag)) && start.contains("<html"))
}

/// Returns the length of the tag, the comment or the hidden element at the start of the text.
fn markup_length(lower: &str) -> usize {
    let end_of =
        |from: usize, end: &str| lower[from..].find(end).map_or(lower.len(), |at| from + at + end.len());
    if lower.starts_with("<!--") {
        return end_of(0, "-->");
    }
    let name = lower.get(1..).and_then(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric()).next());
    let content_end =
        name.filter(|name| HIDDEN.contains(name)).map_or(0, |name| end_of(0, &format!("</{name}")));
    end_of(content_end, ">")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_reduced_to_its_title_and_visible_text() {
        for (page, text) in [
            (
                "\u{feff}<!DOCTYPE html>\n<HTML><head><title>Bad\n gateway</title><STYLE>a > b { top: 0 }</STYLE></head>\
                 <body><!-- <p>old</p> --><h1>Bad gateway</h1><p>Tom &amp; 订单 &lt;7&gt;</p><script>if (a<b) f()</script>",
                "Bad gateway Tom & 订单 <7>",
            ),
            ("<html><title>Down</title><style>a { top: 0 } b {", "Down"),
            ("<h1>Server Error (500)</h1><p cla", "Server Error (500)"),
            (
                "<?xml version=\"1.0\"?><Error><Code>SlowDown</Code></Error>",
                "<?xml version=\"1.0\"?><Error><Code>SlowDown</Code></Error>",
            ),
            ("{\"error\": \"<html> is not allowed\"}", "{\"error\": \"<html> is not allowed\"}"),
        ] {
            assert_eq!(page_text(page), text);
        }
    }
}
