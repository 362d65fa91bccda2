//! The lexer for SQL dumps: comments, names, strings and statement ends.
//!
//! Whether a backslash escapes the next character depends on the database. The scanner collects evidence for that outside
//! of strings only, so that a job's own script never decides how it is read.

use super::super::FileError;

/// The meaning of a backslash in a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backslash {
    /// It escapes the next character, as in MySQL.
    Escape,
    /// It is an ordinary character, as in standard SQL.
    Literal,
}

/// The strength of the evidence for a backslash rule, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    None,
    /// Syntax that is common in one family of databases, such as names in double quotes.
    Convention,
    /// A comment that names the database.
    Comment,
    /// Syntax that only one family has, such as backticks.
    Syntax,
    /// A `SET` statement.
    Setting,
    /// A command-line flag.
    Flag,
}

/// Databases as the header comments of dump tools name them.
const DATABASES: [(&str, Backslash); 6] = [
    ("mysql", Backslash::Escape),
    ("mariadb", Backslash::Escape),
    ("postgresql", Backslash::Literal),
    ("sqlite", Backslash::Literal),
    ("oracle", Backslash::Literal),
    ("sql server", Backslash::Literal),
];

/// At the start of a line, these begin a new statement even if the previous one has no semicolon.
const STATEMENT_STARTS: [&str; 10] =
    ["INSERT", "REPLACE INTO", "CREATE", "COPY", "UPDATE", "DELETE", "MERGE", "LOAD DATA", "DELIMITER", "GO"];

pub(super) struct Scanner<'a> {
    text: &'a str,
    pub(super) rest: &'a str,
    /// The statement terminator, which MySQL's client changes with `DELIMITER`.
    pub(super) delimiter: &'a str,
    backslash: Backslash,
    evidence: Evidence,
    /// The offset of the first backslash that was read without any evidence.
    pub(super) guessed_at: Option<usize>,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str, backslash: Backslash, evidence: Evidence) -> Scanner<'a> {
        Scanner { text, rest: text, delimiter: ";", backslash, evidence, guessed_at: None }
    }

    pub(super) fn offset(&self) -> usize {
        self.text.len() - self.rest.len()
    }

    pub(super) fn error(&self, problem: &str) -> FileError {
        self.error_at(self.offset(), problem)
    }

    pub(super) fn error_at(&self, offset: usize, problem: &str) -> FileError {
        FileError::Sql(format!("line {}: {problem}", self.text[..offset].matches('\n').count() + 1))
    }

    /// Adopts a backslash rule, unless stronger or earlier evidence exists. A later `SET` replaces an earlier one.
    pub(super) fn observe(&mut self, backslash: Backslash, evidence: Evidence) {
        if evidence > self.evidence || (evidence, self.evidence) == (Evidence::Setting, Evidence::Setting) {
            (self.backslash, self.evidence) = (backslash, evidence);
        }
    }

    /// Skips whitespace and comments, and returns whether anything follows.
    pub(super) fn has_more(&mut self) -> bool {
        loop {
            // Concatenated files have a byte order mark in the middle.
            self.rest = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
            let end = match self.rest {
                line if line.starts_with("--") || line.starts_with('#') => line.find('\n'),
                block if block.starts_with("/*") => block.find("*/").map(|at| at + 2),
                rest => return !rest.is_empty(),
            };
            let (comment, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
            self.rest = rest;
            self.observe_comment(comment);
        }
    }

    fn observe_comment(&mut self, comment: &str) {
        if comment.starts_with("/*!") || comment.starts_with("/*M!") {
            return self.observe(Backslash::Escape, Evidence::Syntax);
        }
        if comment.starts_with('#') {
            self.observe(Backslash::Escape, Evidence::Convention);
        }
        let comment = comment.to_ascii_lowercase();
        let mut named = DATABASES.iter().filter(|(name, _)| comment.contains(name)).map(|(_, rule)| *rule);
        if let Some(rule) = named.next().filter(|first| named.all(|other| other == *first)) {
            self.observe(rule, Evidence::Comment);
        }
    }

    pub(super) fn is_at(&mut self, symbol: &str) -> bool {
        self.has_more() && self.rest.starts_with(symbol)
    }

    /// Consumes `symbol` if it is next.
    pub(super) fn take_symbol(&mut self, symbol: &str) -> bool {
        let is_there = self.is_at(symbol);
        self.rest = if is_there { &self.rest[symbol.len()..] } else { self.rest };
        is_there
    }

    /// Consumes these keywords if they are next.
    pub(super) fn take(&mut self, keywords: &str) -> bool {
        self.has_more();
        let before = self.rest;
        let all =
            keywords.split(' ').all(|keyword| self.has_more() && self.word().eq_ignore_ascii_case(keyword));
        self.rest = if all { self.rest } else { before };
        all
    }

    pub(super) fn take_any(&mut self, alternatives: &[&'static str]) -> Option<&'static str> {
        alternatives.iter().copied().find(|keywords| self.take(keywords))
    }

    /// Consumes the rest of the line and returns it without its line break.
    pub(super) fn line(&mut self) -> &'a str {
        let (line, rest) = self.rest.split_once('\n').unwrap_or((self.rest, ""));
        self.rest = rest;
        line.strip_suffix('\r').unwrap_or(line)
    }

    pub(super) fn word(&mut self) -> &'a str {
        let end = self.rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    /// Consumes a qualified name such as `db`.`table` and returns its last part.
    pub(super) fn name(&mut self) -> Option<String> {
        loop {
            self.has_more();
            let name = match self.rest.chars().next()? {
                open @ ('`' | '"' | '[') => self.quoted_name(open)?,
                _ => self.word().to_owned(),
            };
            if !self.take_symbol(".") {
                return Some(name).filter(|name| !name.is_empty());
            }
            if name == "public" || name == "dbo" {
                self.observe(Backslash::Literal, Evidence::Convention);
            }
        }
    }

    fn quoted_name(&mut self, open: char) -> Option<String> {
        match open {
            '`' => self.observe(Backslash::Escape, Evidence::Syntax),
            '[' => self.observe(Backslash::Literal, Evidence::Syntax),
            _ => self.observe(Backslash::Literal, Evidence::Convention),
        }
        self.quoted(if open == '[' { ']' } else { open }, Backslash::Literal)
    }

    /// Consumes the string that starts here. Returns `None` if it is not terminated.
    pub(super) fn string(&mut self) -> Option<String> {
        let (start, quote) = (self.offset(), self.rest.chars().next()?);
        let string = self.quoted(quote, self.backslash);
        let end = if string.is_some() { self.offset() } else { self.text.len() };
        if self.evidence == Evidence::None && self.text[start..end].contains('\\') {
            self.guessed_at.get_or_insert(start);
        }
        string
    }

    /// Consumes the text up to the closing quote. A doubled quote stands for one quote character.
    pub(super) fn quoted(&mut self, close: char, backslash: Backslash) -> Option<String> {
        let mut text = String::new();
        let mut chars = self.rest.char_indices().skip(1).peekable();
        while let Some((at, c)) = chars.next() {
            match c {
                '\\' if backslash == Backslash::Escape => match chars.next()?.1 {
                    'n' => text.push('\n'),
                    't' => text.push('\t'),
                    'r' => text.push('\r'),
                    'b' => text.push('\u{8}'),
                    '0' => text.push('\0'),
                    'Z' => text.push('\u{1a}'),
                    // MySQL keeps the backslash before the wildcards of LIKE.
                    wildcard @ ('%' | '_') => text.extend(['\\', wildcard]),
                    other => text.push(other),
                },
                c if c == close && chars.next_if(|(_, next)| *next == close).is_none() => {
                    self.rest = &self.rest[at + c.len_utf8()..];
                    return Some(text);
                }
                c => text.push(c),
            }
        }
        None
    }

    /// Consumes a PostgreSQL `$tag$text$tag$` string, if one starts here.
    pub(super) fn dollar_quoted(&mut self) -> Option<&'a str> {
        let (tag, _) = self.rest.strip_prefix('$')?.split_once('$')?;
        if self.delimiter != ";" || !tag.chars().all(|c| c.is_alphabetic() || c == '_') {
            return None;
        }
        let (quote, body) = self.rest.split_at(tag.len() + 2);
        let (text, rest) = body.split_once(quote)?;
        self.rest = rest;
        Some(text)
    }

    /// Skips to the comma or closing bracket that ends an element of a list.
    pub(super) fn skip_element(&mut self) -> Result<(), FileError> {
        self.skip_until(|scan| scan.rest.starts_with([',', ')']))
    }

    /// Skips past `keyword` if the current list element or statement has it.
    pub(super) fn skip_to_keyword(&mut self, keyword: &str) -> Result<bool, FileError> {
        let mut is_found = false;
        self.skip_until(|scan| {
            is_found = scan.take(keyword);
            is_found || scan.rest.starts_with([',', ')', ';'])
        })?;
        Ok(is_found)
    }

    /// Returns whether the next token may follow the last row of an `INSERT`.
    pub(super) fn is_at_end_of_rows(&mut self) -> bool {
        let is_end =
            !self.has_more() || self.rest.starts_with(self.delimiter) || self.rest.starts_with([';', '/']);
        let before = self.rest;
        let clauses = ["ON", "AS", "RETURNING", "INTO", "SELECT", "COMMIT", "SET", "UNLOCK", "ALTER", "DROP"];
        let is_end = is_end || self.is_at_new_statement() || self.take_any(&clauses).is_some();
        self.rest = before;
        is_end
    }

    /// Skips the rest of a statement, whether it ends with the delimiter, with `GO`, or only with the next statement.
    pub(super) fn skip_statement(&mut self) -> Result<(), FileError> {
        self.skip_until(|scan| scan.rest.starts_with(scan.delimiter) || scan.is_at_new_statement())?;
        self.take_symbol(self.delimiter);
        Ok(())
    }

    /// Skips the definition of a trigger or procedure, whose body may contain statements.
    pub(super) fn skip_routine(&mut self) -> Result<(), FileError> {
        let mut depth = 0_u32;
        self.skip_until(|scan| {
            // With a custom delimiter, there is no need to count nested blocks.
            if scan.delimiter == ";" && !scan.take("END IF") && !scan.take("END LOOP") {
                match scan.take_any(&["BEGIN", "CASE", "END CASE", "END"]) {
                    Some("BEGIN" | "CASE") => depth += 1,
                    Some(_) => depth = depth.saturating_sub(1),
                    None => {}
                }
            }
            scan.has_more();
            depth == 0
                && (scan.rest.starts_with(scan.delimiter) || scan.is_at_line_start() && scan.take("GO"))
        })?;
        self.take_symbol(self.delimiter);
        Ok(())
    }

    fn is_at_line_start(&self) -> bool {
        self.text[..self.offset()].trim_end_matches([' ', '\t', '\u{feff}']).ends_with('\n')
    }

    fn is_at_new_statement(&mut self) -> bool {
        let (before, is_at_line_start) = (self.rest, self.is_at_line_start());
        let is_new =
            self.take("INSERT INTO") || is_at_line_start && self.take_any(&STATEMENT_STARTS).is_some();
        self.rest = before;
        is_new
    }

    /// Skips words, strings and whole brackets until `is_end`, or to the end of the file.
    fn skip_until(&mut self, mut is_end: impl FnMut(&mut Self) -> bool) -> Result<(), FileError> {
        let mut opened = Vec::new();
        while self.has_more() && !(opened.is_empty() && is_end(self)) {
            let (Some(c), start) = (self.rest.chars().next(), self.offset()) else { break };
            let is_closed = match c {
                '\'' | '"' => self.string().is_some(),
                '`' => self.quoted_name(c).is_some(),
                '$' if self.dollar_quoted().is_some() => true,
                c if c.is_alphanumeric() => {
                    if self.word().eq_ignore_ascii_case("ENGINE") {
                        self.observe(Backslash::Escape, Evidence::Syntax);
                    }
                    true
                }
                c => {
                    match c {
                        '(' => opened.push(start),
                        ')' => drop(opened.pop()),
                        _ => {}
                    }
                    self.rest = &self.rest[c.len_utf8()..];
                    true
                }
            };
            if !is_closed {
                return Err(self.error_at(start, "a string is not terminated; is the file truncated?"));
            }
        }
        opened
            .first()
            .map_or(Ok(()), |at| Err(self.error_at(*at, "a bracket is not closed; is the file truncated?")))
    }
}
