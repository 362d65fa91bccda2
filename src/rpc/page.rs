//! Page sizes and page tokens of listings. Keyset pagination keeps pages correct while rows are added and
//! removed. A token includes a fingerprint of the filters for which it was issued.

use std::fmt::Display;
use std::str::FromStr;

use prost::Message;
use prost::encoding::message::encoded_len;
use tonic::Status;
use xxhash_rust::xxh3::xxh3_64;

use crate::machine::Order;
use crate::wire::{Fault, Reason};

const SIZE_DEFAULT: usize = 50;
const SIZE_MAX: usize = 1000;
/// The maximum size of a page's rows. By default, gRPC clients accept responses of up to 4 MiB.
const BYTES_MAX: usize = 3 << 20;
/// The number of hexadecimal digits of the filters' fingerprint in a token.
const FINGERPRINT_DIGITS: usize = 16;

/// Returns the number of rows per page: 50 by default and at most 1,000.
pub(super) fn size(asked: i32) -> usize {
    match usize::try_from(asked) {
        Ok(0) | Err(_) => SIZE_DEFAULT,
        Ok(asked) => asked.min(SIZE_MAX),
    }
}

pub(super) fn order(newest_first: bool) -> Order {
    if newest_first { Order::Newest } else { Order::Oldest }
}

/// Reads a page that fits into one response. If the rows are too large, the page is read again with as many
/// rows as fit, and the next page continues after them. The closure applies [`rows_that_fit`] to the
/// response's rows.
pub(super) async fn within_an_answer<Answer, Reading>(
    page_size: i32,
    fitting: impl Fn(&Answer) -> Option<usize>,
    mut read: impl FnMut(i32) -> Reading,
) -> Result<Answer, Status>
where
    Reading: Future<Output = Result<Answer, Status>>,
{
    let mut limit = size(page_size);
    loop {
        let answer = read(i32::try_from(limit).expect("at most 1,000")).await?;
        match fitting(&answer) {
            Some(fewer) if fewer < limit => limit = fewer,
            Some(_) | None => return Ok(answer),
        }
    }
}

/// Returns how many rows fit into a response, or `None` if all do. One row always fits, because a job is at
/// most slightly larger than 1 MiB.
pub(super) fn fitting(rows: &[impl Message]) -> Option<usize> {
    let mut bytes = 0;
    let too_many = rows.iter().position(|row| {
        bytes += encoded_len(1, row);
        bytes > BYTES_MAX
    });
    too_many.map(|rows| rows.max(1))
}

/// Parses a plain token, which names the last row of the previous page. Returns `None` for the first page.
pub(super) fn after<T: FromStr>(token: &str) -> Result<Option<T>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    token.parse().map(Some).map_err(|_| wrong(token))
}

fn wrong(token: &str) -> Status {
    Fault::not_applied(Reason::PageTokenInvalid, format!("{token:?} is not a valid page token for this listing; start again from the first page")).into()
}

/// A fingerprint of a request's filters, that is, of the fields that stay the same from page to page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Filters(u64);

impl Filters {
    /// Hashes a listing's name and its request. The caller must first clear the page size, the page token and
    /// the consistency.
    pub(super) fn of(listing: &str, request: &impl Message) -> Filters {
        Filters(xxh3_64(&[listing.as_bytes(), &request.encode_to_vec()].concat()))
    }

    /// Returns the token of the page that starts after `cursor`.
    pub(super) fn token(self, place: &impl Display) -> String {
        let place: String = place.to_string().bytes().map(|byte| format!("{byte:02x}")).collect();
        format!("{:016x}{place}", self.0)
    }

    /// Returns the cursor in a token, or `None` for the first page.
    ///
    /// # Errors
    /// If the token is malformed or was issued for different filters.
    pub(super) fn place<T: FromStr>(self, token: &str) -> Result<Option<T>, Status> {
        if token.is_empty() {
            return Ok(None);
        }
        let parts = token.split_at_checked(FINGERPRINT_DIGITS);
        let parts =
            parts.and_then(|(filters, place)| Some((u64::from_str_radix(filters, 16).ok()?, text(place)?)));
        let Some((filters, place)) = parts else { return Err(wrong(token)) };
        if filters != self.0 {
            let text = "the page token was issued for other filters; start again from the first page";
            return Err(Fault::not_applied(Reason::PageTokenInvalid, text).into());
        }
        place.parse().map(Some).map_err(|_| wrong(token))
    }
}

/// Decodes hexadecimal digits into a string.
fn text(digits: &str) -> Option<String> {
    let digits = digits.as_bytes();
    let pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    let bytes: Option<Vec<u8>> =
        digits.chunks(2).map(|digits| if digits.len() == 2 { pair(digits) } else { None }).collect();
    String::from_utf8(bytes?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Place;
    use crate::wire::pb;

    #[test]
    fn a_page_is_between_one_and_a_thousand_rows() {
        assert_eq!([0, -5, 7, 5000].map(size), [50, 50, 7, 1000]);
    }

    /// Returns the number of rows in one page of a listing whose rows all have the same size.
    async fn rows_of_a_page(row_bytes: usize, page_size: i32) -> usize {
        let row = || pb::JobLogEntry { text: "x".repeat(row_bytes), ..Default::default() };
        let read = async |rows| Ok(std::iter::repeat_with(row).take(size(rows)).collect::<Vec<_>>());
        let rows = within_an_answer(page_size, |rows: &Vec<_>| fitting(rows), read).await.unwrap();
        assert!(rows.len() == 1 || rows.iter().map(Message::encoded_len).sum::<usize>() <= BYTES_MAX);
        rows.len()
    }

    #[tokio::test]
    async fn a_page_of_large_rows_ends_early_and_has_at_least_one() {
        assert_eq!(rows_of_a_page(100, 1000).await, 1000);
        assert_eq!(rows_of_a_page(8 << 10, 1000).await, 383);
        assert_eq!(rows_of_a_page(8 << 10, 50).await, 50);
        assert_eq!(rows_of_a_page(BYTES_MAX, 50).await, 1);
    }

    #[test]
    fn a_token_of_another_listing_or_of_other_filters_is_refused() {
        let request = |group: &str| pb::ListJobsRequest { node_group: group.into(), ..Default::default() };
        let (trade, stock) = (Filters::of("jobs", &request("trade")), Filters::of("jobs", &request("stock")));
        let place: Place = "e 1000 42.0/0 42.0/3".parse().unwrap();
        let token = trade.token(&place);
        assert_eq!(trade.place::<Place>(&token).unwrap(), Some(place));
        assert_eq!(trade.place::<Place>("").unwrap(), None);
        let told =
            |token: &str, filters: Filters| filters.place::<Place>(token).unwrap_err().message().to_owned();
        assert!(told(&token, stock).contains("other filters"));
        for wrong in ["42.0", "é", &token[..20], &format!("{token}0"), &format!("{}zz", &token[..16])] {
            assert!(told(wrong, trade).contains("not a valid page token"), "{wrong}");
        }
        assert!(after::<u64>("x").is_err());
    }
}
