//! Prints a list of any length with little memory. The output equals that of [`Output::print`].
//!
//! The rows are spooled until the list is complete, because a table's columns are as wide as their widest cell, and because a
//! failed read must print nothing.

use std::io::{self, BufWriter, Write};

use serde::Serialize;

use super::spool::Spool;
use super::{Column, Format, Output, Row, Shape, aligned_lines, table_of};
use crate::common::pagination::Limit;

/// The number of rows of a table that are measured or formatted at a time.
const CHUNK_ROWS: usize = 200;

/// The rows of a list that is being read.
pub(crate) struct RowSpool<'a> {
    output: Output,
    columns: &'a [Column],
    limit: Limit,
    rows: usize,
    /// The text to print or, for a table, one record for each chunk of rows.
    spool: Spool,
    chunk: Vec<Vec<String>>,
    widths: Vec<u16>,
}

impl<'a> RowSpool<'a> {
    pub(crate) fn new(output: Output, columns: &'a [Column], limit: &Limit) -> RowSpool<'a> {
        let chunk = Vec::from_iter(output.header(columns));
        RowSpool {
            output,
            columns,
            limit: limit.clone(),
            rows: 0,
            spool: Spool::default(),
            chunk,
            widths: Vec::new(),
        }
    }

    /// The number of rows that were added, including those beyond the default limit.
    pub(crate) fn len(&self) -> usize {
        self.rows
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Adds a row, unless it exceeds the default limit.
    ///
    /// # Errors
    /// Fails if the temporary file cannot be written.
    pub(crate) fn push<Json: Serialize>(&mut self, row: &Row<Json>) -> io::Result<()> {
        self.rows += 1;
        if self.limit.cuts_off(self.rows) {
            return Ok(());
        }
        match self.output.format {
            Format::Table | Format::Wide => {
                self.chunk.push(self.output.cells(Shape::Many, self.columns, row));
                if self.chunk.len() >= CHUNK_ROWS { self.end_chunk() } else { Ok(()) }
            }
            Format::Json => {
                // An array of one element gives the element its indentation.
                let array = serde_json::to_string_pretty(&[&row.json])?;
                let separator = if self.rows == 1 { "[" } else { "," };
                write!(self.spool, "{separator}{}", &array["[".len()..array.len() - "\n]".len()])
            }
            Format::Jsonl | Format::Id => {
                let line = self.output.render(Shape::Many, self.columns, std::slice::from_ref(row));
                self.spool.write_all(line.as_bytes())
            }
        }
    }

    /// Prints the rows, and a notice if the default limit has cut some off.
    ///
    /// # Errors
    /// Fails if stdout cannot be written, including when its reader has closed the pipe.
    pub(crate) fn print(self) -> io::Result<()> {
        self.limit.notify_if_cut_off(self.rows);
        let mut out = BufWriter::new(io::stdout().lock());
        self.write_to(&mut out)?;
        out.flush()
    }

    fn write_to(mut self, out: &mut impl Write) -> io::Result<()> {
        match self.output.format {
            Format::Table | Format::Wide => return self.write_table(out),
            Format::Json => self.spool.write_all(if self.rows == 0 { b"[]\n" } else { b"\n]\n" })?,
            Format::Jsonl | Format::Id => {}
        }
        io::copy(&mut self.spool.reader(), out).map(drop)
    }

    fn write_table(&mut self, out: &mut impl Write) -> io::Result<()> {
        self.end_chunk()?;
        // This row gives every chunk the widths of the whole table. It is not printed.
        let ruler: Vec<String> = self.widths.iter().map(|width| "-".repeat(usize::from(*width))).collect();
        for record in self.spool.records() {
            let chunk: Vec<Vec<String>> = serde_json::from_slice(&record?)?;
            let table = table_of(std::iter::once(ruler.clone()).chain(chunk));
            aligned_lines(&table).skip(1).try_for_each(|line| out.write_all(line.as_bytes()))?;
        }
        Ok(())
    }

    fn end_chunk(&mut self) -> io::Result<()> {
        self.spool.push(&serde_json::to_vec(&self.chunk)?)?;
        let widths = table_of(self.chunk.drain(..)).column_max_content_widths();
        self.widths.resize(self.widths.len().max(widths.len()), 0);
        for (widest, width) in self.widths.iter_mut().zip(widths) {
            *widest = width.max(*widest);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{column, wide};
    use super::*;

    #[test]
    fn output_equals_that_of_rows_in_memory_in_every_format() {
        let columns = [column("JOB"), column("TASK_ID"), column("EMPTY"), wide("ERROR"), column("STATE")];
        let row = |number: usize| {
            // The widest cells are in different chunks.
            let task = if number == 2 * CHUNK_ROWS { "订单".repeat(40) } else { "t".repeat(number % 5) };
            let error = if number == 1 { "exit code 3\n\u{1b}[31mno such file" } else { "" };
            let cells = vec![number.to_string(), task, String::new(), error.into(), "DEAD".into()];
            Row { id: number.to_string(), json: serde_json::json!({"cells": cells, "empty": {}}), cells }
        };
        for count in [0, 1, CHUNK_ROWS - 1, 2 * CHUNK_ROWS + 1] {
            let rows: Vec<Row> = (0..count).map(row).collect();
            for format in [Format::Table, Format::Wide, Format::Json, Format::Jsonl, Format::Id] {
                for output in [true, false].map(|headers| Output { format, headers }) {
                    let mut spool = RowSpool::new(output, &columns, &Limit::default().or_all());
                    rows.iter().for_each(|row| spool.push(row).unwrap());
                    let mut text = Vec::new();
                    spool.write_to(&mut text).unwrap();
                    let expected = output.render(Shape::Many, &columns, &rows);
                    assert_eq!(String::from_utf8(text).unwrap(), expected, "{count} rows as {output:?}");
                }
            }
        }
    }
}
