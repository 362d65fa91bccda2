//! Pagination for list commands: the `--limit` and `--all` flags, page sizes and the truncation notice.

use super::output::{Row, print_stderr};

/// The maximum page size that the cluster allows.
const PAGE_MAX: usize = 1_000;
/// The number of rows shown without `--limit` or `--all`.
const LIMIT_DEFAULT: usize = 50;

/// The flags that limit the length of a list.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Limit {
    /// Maximum number of rows; 0 lists all. Default: 50, with a notice on stderr if there are more
    #[arg(short = 'n', long, value_name = "COUNT")]
    limit: Option<usize>,
    /// List all rows; the same as -n 0
    #[arg(long, conflicts_with = "limit")]
    all: bool,
}

impl Limit {
    /// Defaults to all rows if no limit was given.
    pub(crate) fn or_all(self) -> Limit {
        Limit { all: self.all || self.limit.is_none(), ..self }
    }

    /// Returns the number of rows to request, or 0 for all. Without an explicit limit, one extra row is
    /// requested to detect truncation.
    pub(crate) fn rows_to_request(&self) -> usize {
        if self.all { 0 } else { self.limit.unwrap_or(LIMIT_DEFAULT + 1) }
    }

    /// Whether the default limit leaves out some of this many rows.
    pub(crate) fn cuts_off(&self, rows: usize) -> bool {
        !self.all && self.limit.is_none() && rows > LIMIT_DEFAULT
    }

    pub(crate) fn notify_if_cut_off(&self, rows: usize) {
        if self.cuts_off(rows) {
            print_stderr(format_args!(
                "showing only {LIMIT_DEFAULT} rows; use --all or -n COUNT to see more"
            ));
        }
    }

    /// Truncates `rows` to the default limit, and prints a notice if it removes any.
    pub(crate) fn truncate<Json>(&self, rows: &mut Vec<Row<Json>>) {
        self.notify_if_cut_off(rows.len());
        if self.cuts_off(rows.len()) {
            rows.truncate(LIMIT_DEFAULT);
        }
    }
}

/// Returns the size of the next page, given that `have` rows have been received.
pub(crate) fn page_size(limit: usize, have: usize) -> i32 {
    let left = if limit == 0 { PAGE_MAX } else { (limit - have).min(PAGE_MAX) };
    i32::try_from(left).expect("a page size fits in an i32")
}

/// Returns whether to request another page.
pub(crate) fn wants_more(limit: usize, have: usize, next_page_token: &str) -> bool {
    !next_page_token.is_empty() && (limit == 0 || have < limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_requested_until_the_limit_or_the_end() {
        assert_eq!((page_size(50, 0), page_size(0, 7), page_size(2_500, 2_000)), (50, 1_000, 500));
        assert!(wants_more(0, 1_000, "more") && wants_more(2_500, 2_000, "more"));
        assert!(!wants_more(50, 50, "more") && !wants_more(0, 1_000, ""));
    }

    #[test]
    fn default_limit_is_fifty_and_an_explicit_limit_overrides_it() {
        let shown = |limit: &Limit, available: usize| {
            let requested =
                if limit.rows_to_request() == 0 { available } else { available.min(limit.rows_to_request()) };
            let row = |_| Row { id: String::new(), cells: Vec::new(), json: serde_json::Value::Null };
            let mut rows: Vec<Row> = (0..requested).map(row).collect();
            limit.truncate(&mut rows);
            rows.len()
        };
        let limit = |limit, all| Limit { limit, all };
        assert_eq!([50, 51, 70].map(|available| shown(&limit(None, false), available)), [50, 50, 50]);
        assert_eq!([Some(60), Some(0)].map(|count| shown(&limit(count, false), 70)), [60, 70]);
        assert_eq!(shown(&limit(None, true), 70), 70);
    }
}
