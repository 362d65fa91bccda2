//! Finds the lists and pipes of a shell script, with their positions.
//!
//! It follows the grammar of bash, which includes that of sh, and expands nothing. A script that it cannot follow to its end
//! has no result, so that quoted text is never taken for code.

use std::ops::Range;

/// Bounds the recursion. Scripts that people write stay far below it.
const DEPTH_MAX: usize = 100;
const METACHARACTERS: &[u8] = b" \t\n|&;()<>";
/// Longer operators come first.
const REDIRECTIONS: &[&str] = &["<<<", "<<-", "<<", "&>>", "&>", ">>", ">&", "<&", "<>", ">|", "<", ">"];
const CLOSING_WORDS: &[&str] = &["then", "elif", "else", "fi", "do", "done", "esac"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Bash,
    Sh,
}

#[derive(Debug, Default)]
pub(super) struct Syntax {
    /// The lists of every depth, also those in substitutions.
    pub(super) lists: Vec<List>,
    pub(super) functions: Vec<Function>,
}

#[derive(Debug)]
pub(super) struct Function {
    pub(super) name: String,
    pub(super) span: Range<usize>,
}

/// An index into [`Syntax::lists`].
pub(super) type ListIndex = usize;

/// One pipeline, or several that `&&` and `||` join.
#[derive(Debug)]
pub(super) struct List {
    pub(super) pipelines: Vec<Pipeline>,
    pub(super) role: Role,
    /// Whether it is the first list of a substitution.
    pub(super) is_substituted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Statement,
    /// It follows `if`, `elif`, `while` or `until`.
    Condition,
    /// It ends with `&`.
    Background,
    /// It is inside `<(…)` or `>(…)`.
    Process,
}

#[derive(Debug)]
pub(super) struct Pipeline {
    /// Includes a leading `!` or `time`.
    pub(super) span: Range<usize>,
    pub(super) is_negated: bool,
    pub(super) commands: Vec<Command>,
    /// The `&&` or `||` that follows.
    pub(super) operator: Option<Operator>,
}

#[derive(Debug)]
pub(super) struct Command {
    /// Includes redirections, but not the text of a here-document.
    pub(super) span: Range<usize>,
    pub(super) form: Form,
    /// The `|` or `|&` that follows.
    pub(super) operator: Option<Operator>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Operator {
    pub(super) at: usize,
    pub(super) text: &'static str,
}

#[derive(Debug)]
pub(super) enum Form {
    /// The program and its arguments, as they are written.
    Simple(Vec<String>),
    /// `name=$(…)`, which has the exit code of its substitution. The span starts at the parenthesis.
    Capture {
        span: Range<usize>,
        body: Vec<ListIndex>,
    },
    /// `[[ … ]]` or `(( … ))`.
    Test,
    Group(Vec<ListIndex>),
    Subshell(Vec<ListIndex>),
    /// A loop, `if`, `case` or the definition of a function.
    Other,
}

/// Returns `None` if the script has a syntax error.
pub(super) fn parse(script: &str, dialect: Dialect) -> Option<Syntax> {
    let (mut syntax, offsets) = (Syntax::default(), Vec::from_iter(0..=script.len()));
    Parser::new(script.as_bytes(), &offsets, &mut syntax, dialect).whole()?;
    Some(syntax)
}

/// A recursive descent parser.
struct Parser<'a> {
    text: &'a [u8],
    /// The position in the script of each byte of `text` and of its end. Text in backquotes has lost its escapes.
    offsets: &'a [usize],
    syntax: &'a mut Syntax,
    dialect: Dialect,
    at: usize,
    depth: usize,
    /// The here-documents that begin after the next newline.
    documents: Vec<HereDocument>,
    last_substitution: Option<Form>,
}

struct HereDocument {
    delimiter: Vec<u8>,
    strips_tabs: bool,
    is_quoted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    None,
    Double,
}

/// Commands.
impl<'a> Parser<'a> {
    fn new(text: &'a [u8], offsets: &'a [usize], syntax: &'a mut Syntax, dialect: Dialect) -> Parser<'a> {
        Parser {
            text,
            offsets,
            syntax,
            dialect,
            at: 0,
            depth: 0,
            documents: Vec::new(),
            last_substitution: None,
        }
    }

    fn whole(&mut self) -> Option<()> {
        self.lists(Role::Statement)?;
        self.rest().is_empty().then_some(())
    }

    /// Reads up to a word or an operator that closes a compound command.
    fn lists(&mut self, role: Role) -> Option<Vec<ListIndex>> {
        let mut indexes = Vec::new();
        loop {
            self.skip_lines()?;
            if matches!(self.peek(), None | Some(b')' | b';' | b'}'))
                || CLOSING_WORDS.iter().any(|word| self.is_at_word(word))
            {
                return Some(indexes);
            }
            let mut pipelines = vec![self.pipeline()?];
            while pipelines.last()?.operator.is_some() {
                pipelines.push(self.pipeline()?);
            }
            let role = if self.take("&") { Role::Background } else { role };
            if !self.is_at(";;") && !self.is_at(";&") {
                self.take(";");
            }
            indexes.push(self.syntax.lists.len());
            self.syntax.lists.push(List { pipelines, role, is_substituted: false });
        }
    }

    fn pipeline(&mut self) -> Option<Pipeline> {
        self.skip_lines()?;
        let (start, mut is_negated) = (self.offset(), false);
        loop {
            if self.take_word("!") {
                is_negated = !is_negated;
            } else if self.dialect == Dialect::Bash && self.take_word("time") {
                self.take_word("-p");
            } else {
                break;
            }
        }
        let mut commands = Vec::new();
        loop {
            self.skip_lines()?;
            let mut command = self.deeper(Self::command)?;
            let end = command.span.end;
            self.skip_blanks();
            let operator = self.operator(&["&&", "||"]);
            command.operator = if operator.is_none() { self.operator(&["|&", "|"]) } else { None };
            let is_last = command.operator.is_none();
            commands.push(command);
            if is_last {
                return Some(Pipeline { span: start..end, is_negated, commands, operator });
            }
        }
    }

    fn command(&mut self) -> Option<Command> {
        let start = self.offset();
        let form = if self.arithmetic() {
            Form::Test
        } else if self.take("(") {
            Form::Subshell(self.lists_until(")", Role::Statement)?)
        } else if self.take_word("{") {
            Form::Group(self.lists_until("}", Role::Statement)?)
        } else if self.take_word("[[") {
            self.test_expression()?
        } else if self.take_word("if") {
            self.if_clause()?
        } else if self.take_word("while") || self.take_word("until") {
            self.lists_until("do", Role::Condition)?;
            self.lists_until("done", Role::Statement)?;
            Form::Other
        } else if self.take_word("for") || self.take_word("select") {
            self.for_clause()?
        } else if self.take_word("case") {
            self.case_clause()?
        } else if self.take_word("function") {
            let name = self.word()?;
            return self.definition(start, name);
        } else {
            return self.simple_command();
        };
        let mut end = self.offset();
        while self.redirection()? {
            end = self.offset();
        }
        Some(Command { span: start..end, form, operator: None })
    }

    fn simple_command(&mut self) -> Option<Command> {
        let (mut span, mut words) = (self.offset()..self.offset(), Vec::new());
        self.last_substitution = None;
        loop {
            if !self.redirection()? {
                if words.first().is_some_and(|word| word == "coproc")
                    && (self.is_at("(") || self.is_at_word("{"))
                {
                    span.end = self.deeper(Self::command)?.span.end;
                    break;
                }
                if self.is_at("(") && words.len() == 1 {
                    return self.definition(span.start, words.remove(0));
                }
                if !self.is_at_any_word() {
                    break;
                }
                if words.is_empty() && self.take_assigned_name()? {
                    self.rest_of_word()?;
                } else {
                    words.push(self.word()?);
                }
            }
            span.end = self.offset();
        }
        let capture = if words.is_empty() { self.last_substitution.take() } else { None };
        (!span.is_empty()).then(|| Command {
            span,
            form: capture.unwrap_or(Form::Simple(words)),
            operator: None,
        })
    }

    /// Reads the rest of a function after its name.
    fn definition(&mut self, start: usize, name: String) -> Option<Command> {
        self.skip_blanks();
        if self.rest().strip_prefix(b"(").is_some_and(|rest| rest.trim_ascii_start().starts_with(b")")) {
            self.take("(");
            self.expect(")")?;
        }
        self.skip_lines()?;
        let span = start..self.deeper(Self::command)?.span.end;
        self.syntax.functions.push(Function { name, span: span.clone() });
        Some(Command { span, form: Form::Other, operator: None })
    }

    fn if_clause(&mut self) -> Option<Form> {
        loop {
            self.lists_until("then", Role::Condition)?;
            self.lists(Role::Statement)?;
            if !self.take_word("elif") {
                self.take_word("else");
                return self.lists_until("fi", Role::Statement).map(|_| Form::Other);
            }
        }
    }

    fn for_clause(&mut self) -> Option<Form> {
        if !self.arithmetic() {
            self.word()?;
            self.skip_lines()?;
            if self.take_word("in") {
                while self.is_at_any_word() {
                    self.word()?;
                    self.skip_blanks();
                }
            }
        }
        self.skip_blanks();
        self.take(";");
        self.skip_lines()?;
        let end = if self.take_word("{") { "}" } else { self.expect("do").map(|()| "done")? };
        self.lists_until(end, Role::Statement).map(|_| Form::Other)
    }

    fn case_clause(&mut self) -> Option<Form> {
        self.word()?;
        self.expect("in")?;
        loop {
            self.skip_lines()?;
            if self.is_at_word("esac") {
                return self.expect("esac").map(|()| Form::Other);
            }
            self.take("(");
            loop {
                self.word()?;
                self.skip_blanks();
                if !self.take("|") {
                    break;
                }
            }
            self.expect(")")?;
            self.lists(Role::Statement)?;
            self.operator(&[";;&", ";;", ";&"]);
        }
    }

    /// Reads the rest of `[[ … ]]`, in which operators have other meanings.
    fn test_expression(&mut self) -> Option<Form> {
        loop {
            self.skip_lines()?;
            if self.is_at_word("]]") {
                return self.expect("]]").map(|()| Form::Test);
            }
            if self.take_word("=~") {
                // Parentheses and bars are part of a regular expression.
                self.rest_of_word()?;
                while let Some(operator) = self.operator(&["(", "|"]) {
                    if operator.text == "(" {
                        self.balanced(b'(', b')')?;
                    }
                    self.rest_of_word()?;
                }
            } else if self.is_at_any_word() {
                self.word()?;
            } else {
                self.next()?;
            }
        }
    }

    fn lists_until(&mut self, end: &str, role: Role) -> Option<Vec<ListIndex>> {
        let lists = self.lists(role)?;
        self.expect(end).map(|()| lists)
    }

    /// Skips blanks, and returns whether it has then read a redirection.
    fn redirection(&mut self) -> Option<bool> {
        self.skip_blanks();
        let (start, rest) = (self.at, self.rest());
        self.at += match rest.strip_prefix(b"{").map(name_length) {
            Some(length) if rest.get(length + 1) == Some(&b'}') => length + 2,
            _ => rest.iter().take_while(|byte| byte.is_ascii_digit()).count(),
        };
        let operator = if self.is_at_any_word() { None } else { self.operator(REDIRECTIONS) };
        let Some(Operator { text, .. }) = operator else {
            self.at = start;
            return Some(false);
        };
        let target = self.word()?;
        if text == "<<" || text == "<<-" {
            let delimiter = target.replace(['\'', '"', '\\'], "").into_bytes();
            let is_quoted = delimiter.len() < target.len();
            self.documents.push(HereDocument { delimiter, strips_tabs: text == "<<-", is_quoted });
        }
        Some(true)
    }

    fn here_document(&mut self, document: &HereDocument) -> Option<()> {
        let (start, mut end, mut is_continued) = (self.at, self.at, false);
        for line in self.rest().split_inclusive(|byte| *byte == b'\n') {
            self.at += line.len();
            let line = line.strip_suffix(b"\n").unwrap_or(line);
            let tabs = line.iter().take_while(|byte| document.strips_tabs && **byte == b'\t').count();
            if !is_continued && line[tabs..] == document.delimiter {
                break;
            }
            let backslashes = line.iter().rev().take_while(|byte| **byte == b'\\').count();
            (end, is_continued) = (self.at, !document.is_quoted && backslashes % 2 == 1);
        }
        if !document.is_quoted {
            let (text, offsets) = (self.text, self.offsets);
            let mut body = self.inner(&text[start..end], &offsets[start..=end]);
            while body.peek().is_some() {
                body.piece(Quoting::Double)?;
            }
        }
        Some(())
    }
}

/// Words.
impl Parser<'_> {
    fn word(&mut self) -> Option<String> {
        self.skip_blanks();
        let start = self.at;
        self.rest_of_word()?;
        (self.at > start).then(|| String::from_utf8_lossy(&self.text[start..self.at]).into_owned())
    }

    fn rest_of_word(&mut self) -> Option<()> {
        while self.is_at_any_word() {
            match self.rest() {
                [b'<' | b'>', b'(', ..] => {
                    self.at += 1;
                    self.deeper(|parser| parser.substitution(Role::Process))?;
                }
                [b'?' | b'*' | b'+' | b'@' | b'!', b'(', ..] => {
                    self.at += 2;
                    self.balanced(b'(', b')')?;
                }
                _ => self.piece(Quoting::None)?,
            }
            // The elements of an array can span lines, with comments.
            if self.text[self.at - 1] == b'=' && self.is_at("(") {
                self.deeper(Self::array)?;
            }
        }
        Some(())
    }

    /// Returns whether an assignment begins here. If so, it reads the name, whose subscript can contain blanks and operators.
    fn take_assigned_name(&mut self) -> Option<bool> {
        let (start, lists) = (self.at, self.syntax.lists.len());
        self.at += name_length(self.rest());
        if self.at > start && self.take("[") {
            self.balanced(b'[', b']')?;
        }
        let is_assignment = self.at > start && (self.is_at("=") || self.is_at("+="));
        if !is_assignment {
            self.rewind(start, lists);
        }
        Some(is_assignment)
    }

    fn array(&mut self) -> Option<()> {
        self.take("(");
        self.skip_lines()?;
        while !self.take(")") {
            if self.take("[") {
                self.balanced(b'[', b']')?;
                self.rest_of_word()?;
            } else {
                self.word()?;
            }
            self.skip_lines()?;
        }
        Some(())
    }

    /// Reads one byte, escape, quotation or expansion.
    fn piece(&mut self, quoting: Quoting) -> Option<()> {
        let is_unquoted = quoting == Quoting::None;
        match self.next()? {
            b'\\' => self.at = self.text.len().min(self.at + 1),
            b'\'' if is_unquoted => while self.next()? != b'\'' {},
            b'"' if is_unquoted => {
                while !self.take("\"") {
                    self.piece(Quoting::Double)?;
                }
            }
            b'`' => self.deeper(|parser| parser.backquotes(quoting))?,
            b'$' => self.deeper(|parser| parser.expansion(quoting))?,
            _ => {}
        }
        Some(())
    }

    /// Reads what follows a `$`.
    fn expansion(&mut self, quoting: Quoting) -> Option<()> {
        if self.take("$") || self.arithmetic() {
            return Some(());
        }
        if self.is_at("(") {
            self.last_substitution = Some(self.substitution(Role::Statement)?);
        } else if self.take("[") {
            self.balanced(b'[', b']')?;
        } else if self.operator(&["{ ", "{\t", "{\n", "{|"]).is_some() {
            self.lists_until("}", Role::Statement)?;
        } else if self.take("{") {
            while !self.take("}") {
                let is_literal = self.dialect == Dialect::Sh && self.is_at("'");
                self.piece(if is_literal { quoting } else { Quoting::None })?;
            }
        } else if quoting == Quoting::None && self.take("'") {
            while !self.take("'") {
                self.take("\\");
                self.next()?;
            }
        }
        Some(())
    }

    fn substitution(&mut self, role: Role) -> Option<Form> {
        let (start, outer_documents) = (self.offset(), std::mem::take(&mut self.documents));
        self.take("(");
        let body = self.lists_until(")", role)?;
        self.documents.splice(..0, outer_documents);
        body.iter().take(1).for_each(|first| self.syntax.lists[*first].is_substituted = true);
        Some(Form::Capture { span: start..self.offset(), body })
    }

    fn backquotes(&mut self, quoting: Quoting) -> Option<()> {
        let (mut text, mut offsets) = (Vec::new(), vec![self.offset()]);
        while !self.take("`") {
            let is_escape = match self.rest() {
                [b'\\', b'"', ..] => quoting == Quoting::Double,
                rest => matches!(rest, [b'\\', b'$' | b'`' | b'\\', ..]),
            };
            self.at += usize::from(is_escape);
            text.push(self.next()?);
            offsets.push(self.offset());
        }
        self.inner(&text, &offsets).whole()
    }

    /// Returns whether it has read `(( … ))`. Two parentheses can also open nested subshells.
    fn arithmetic(&mut self) -> bool {
        let (start, lists) = (self.at, self.syntax.lists.len());
        let is_arithmetic = self.take("((") && self.balanced(b'(', b')').is_some() && self.take(")");
        if !is_arithmetic {
            self.rewind(start, lists);
        }
        is_arithmetic
    }

    /// Reads past the bracket that closes one that was just read.
    fn balanced(&mut self, open: u8, close: u8) -> Option<()> {
        let mut unclosed = 1;
        while unclosed > 0 {
            let byte = self.peek()?;
            unclosed += i32::from(byte == open) - i32::from(byte == close);
            self.piece(Quoting::None)?;
        }
        Some(())
    }
}

/// The cursor.
impl<'a> Parser<'a> {
    fn inner<'b>(&'b mut self, text: &'b [u8], offsets: &'b [usize]) -> Parser<'b> {
        Parser { depth: self.depth, ..Parser::new(text, offsets, self.syntax, self.dialect) }
    }

    fn deeper<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        self.depth += 1;
        let found = if self.depth > DEPTH_MAX { None } else { read(self) };
        self.depth -= 1;
        found
    }

    fn rewind(&mut self, at: usize, lists: usize) {
        if self.syntax.lists.len() > lists {
            self.syntax.lists.truncate(lists);
            self.last_substitution = None;
        }
        self.at = at;
    }

    /// Skips blanks, escaped newlines and a comment.
    fn skip_blanks(&mut self) {
        while self.operator(&[" ", "\t", "\\\n"]).is_some() {}
        if self.is_at("#") {
            self.at += self.rest().iter().take_while(|byte| **byte != b'\n').count();
        }
    }

    /// Also skips newlines, and the here-documents that follow them.
    fn skip_lines(&mut self) -> Option<()> {
        self.skip_blanks();
        while self.take("\n") {
            for document in std::mem::take(&mut self.documents) {
                self.here_document(&document)?;
            }
            self.skip_blanks();
        }
        Some(())
    }

    fn expect(&mut self, token: &str) -> Option<()> {
        self.skip_lines()?;
        self.take(token).then_some(())
    }

    fn operator(&mut self, operators: &[&'static str]) -> Option<Operator> {
        let at = self.offset();
        operators.iter().find(|text| self.take(text)).map(|text| Operator { at, text })
    }

    /// Reads a reserved word and the blanks after it.
    fn take_word(&mut self, word: &str) -> bool {
        let is_found = self.is_at_word(word) && self.take(word);
        if is_found {
            self.skip_blanks();
        }
        is_found
    }

    fn take(&mut self, text: &str) -> bool {
        let is_found = self.is_at(text);
        if is_found {
            self.at += text.len();
        }
        is_found
    }

    fn is_at_word(&self, word: &str) -> bool {
        let ends_word = |after: &[u8]| {
            after.starts_with(b"\\\n") || after.first().is_none_or(|byte| METACHARACTERS.contains(byte))
        };
        self.rest().strip_prefix(word.as_bytes()).is_some_and(ends_word)
    }

    fn is_at_any_word(&self) -> bool {
        self.peek().is_some_and(|byte| !METACHARACTERS.contains(&byte))
            || self.is_at("<(")
            || self.is_at(">(")
    }

    fn is_at(&self, text: &str) -> bool {
        self.rest().starts_with(text.as_bytes())
    }

    fn next(&mut self) -> Option<u8> {
        self.peek().inspect(|_| self.at += 1)
    }

    fn peek(&self) -> Option<u8> {
        self.rest().first().copied()
    }

    fn rest(&self) -> &'a [u8] {
        &self.text[self.at..]
    }

    fn offset(&self) -> usize {
        self.offsets[self.at]
    }
}

fn name_length(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count()
}
