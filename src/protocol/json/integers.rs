//! Reads an integer that is written with a fraction or an exponent, such as `5.0` or `1e3`, as ProtoJSON allows.

use super::bytes::DOUBLE_EXACT_MAX;

/// Returns `None` unless the text is exactly a whole number. From 2^53 on, the sender may already have rounded it.
pub(super) fn from_float_text(text: &str) -> Option<i64> {
    let value = text.parse::<f64>().ok().filter(|value| value.abs() < DOUBLE_EXACT_MAX as f64)?;
    // Parsing rounds, so only the digits tell whether there is a fraction.
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let mantissa = mantissa.trim_start_matches(['+', '-']);
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let point = whole.len().saturating_add_signed(exponent.parse().ok()?);
    let is_whole = whole.bytes().chain(fraction.bytes()).skip(point).all(|digit| digit == b'0');
    format!("{value:.0}").parse().ok().filter(|_| is_whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_whole_numbers_are_read() {
        for (text, number) in [("5.0", 5), ("-5.00", -5), ("-0.0", 0), ("1.25E+2", 125), ("500e-2", 5)] {
            assert_eq!(from_float_text(text), Some(number), "{text}");
        }
        for text in
            ["19.99", "5.00000000000000000001", "5e-1", "1e-999", "9007199254740993.0", "1e999", "NaN", ""]
        {
            assert_eq!(from_float_text(text), None, "{text}");
        }
    }
}
