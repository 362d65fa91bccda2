//! Reads SQL dumps: the rows of `INSERT` and `COPY` statements, each with its own column list.
//!
//! A job table is either read completely, or the file is rejected with the line and the cause. Other tables
//! and statements are skipped. `docs/decisions/schedules.md` explains why this does not use the `sqlparser`
//! crate.

mod scanner;
mod statements;
mod value;

use std::collections::BTreeMap;

use self::scanner::{Backslash, Evidence, Scanner};
use self::statements::{Batch, Table};
use self::value::Value;
use super::columns::{build_table, is_header};
use super::{FileError, QuoteStyle, TableData, TableSchema};
use crate::SourceTable;

/// A line that begins with one of these makes the file a dump.
const STATEMENTS: [&str; 8] = [
    "INSERT ",
    "REPLACE INTO",
    "CREATE TABLE",
    "DROP TABLE",
    "LOCK TABLES",
    "MERGE INTO",
    "LOAD DATA",
    "COPY ",
];

/// Whether a statement comes before any line that could be the header of a CSV file or the start of JSON.
pub(super) fn is_dump(text: &str, schema: &TableSchema) -> bool {
    let letters = |text: &str| text.to_ascii_lowercase().replace(['_', ' ', '-'], "");
    let key_columns: Vec<String> = schema.header_columns.iter().map(|header| letters(header[0])).collect();
    let mut scan = Scanner::new(text, Backslash::Literal, Evidence::None);
    let mut has_sql = false;
    while scan.has_more() {
        let line = scan.line().trim_start_matches(';');
        let has_statement = |part: &str| {
            let mut words = part.split_whitespace();
            let head =
                format!("{} {}", words.next().unwrap_or(""), words.next().unwrap_or("")).to_ascii_uppercase();
            STATEMENTS.iter().any(|start| head.starts_with(start)) && !head.starts_with("COPY OF")
        };
        let names_key = key_columns.iter().any(|column| letters(line).contains(column));
        if line.starts_with(['[', '{']) {
            return false;
        }
        if line.split(';').any(has_statement) {
            return true;
        }
        if names_key && !has_sql {
            return false;
        }
        has_sql |=
            ["CREATE ", "SET ", "USE "].iter().any(|start| line.to_ascii_uppercase().starts_with(start))
                && line.ends_with([';', '(']);
    }
    has_sql
}

/// Reads the scheduler's tables, sorted by name.
pub(super) fn read<T: SourceTable>(text: &str, dialect: QuoteStyle) -> Result<Vec<TableData>, FileError> {
    let read_as = |backslash, evidence| {
        let mut scan = Scanner::new(text, backslash, evidence);
        let tables = statements::tables(&mut scan).and_then(|tables| relevant::<T>(tables, &scan));
        (tables, scan)
    };
    let tables = match dialect {
        QuoteStyle::Backslash => read_as(Backslash::Escape, Evidence::Flag).0?,
        QuoteStyle::Doubled => {
            let (literal, scan) = read_as(Backslash::Literal, Evidence::None);
            // Without evidence, try both backslash rules. The result is unambiguous if only one rule parses
            // or if both agree.
            match scan.guessed_at.map(|offset| (offset, read_as(Backslash::Escape, Evidence::None).0)) {
                None | Some((_, Err(_))) => literal?,
                Some((offset, Ok(escaped))) if literal.as_ref().is_ok_and(|literal| *literal != escaped) => {
                    return Err(scan.error_at(
                        offset,
                        "a string contains a backslash, and the file does not show whether it \
                         is an escape. For a MySQL dump, pass --backslash-escapes; for another \
                         database, add the first line `SET standard_conforming_strings = on;`",
                    ));
                }
                Some((_, Ok(escaped))) => escaped,
            }
        }
    };
    Ok(tables.into_iter().map(|(name, table)| part(name, table, T::SCHEMA)).collect())
}

/// Keeps the tables whose name or columns match one of the scheduler's tables.
fn relevant<T: SourceTable>(
    mut tables: BTreeMap<String, Table>,
    scan: &Scanner<'_>,
) -> Result<BTreeMap<String, Table>, FileError> {
    let lacks_column_names = |table: &Table| table.batches.iter().any(|batch| batch.columns.is_empty());
    let nameless = |name: &str| {
        FileError::Sql(format!("it does not name the columns of {name}; dump the CREATE TABLE too"))
    };
    let any_nameless =
        tables.iter().find(|(_, table)| lacks_column_names(table)).map(|(name, _)| name.clone());
    tables
        .retain(|name, table| T::from_file_name(name).is_some() || is_header(&all_columns(table), T::SCHEMA));
    for (name, table) in tables.iter().filter(|(name, _)| !T::is_without_jobs(name)) {
        if let Some((offset, statement)) = table.problem.as_ref().or(table.deletion.as_ref()) {
            let fix = "run the script in a database and export the table from there";
            return Err(scan.error_at(*offset, &format!("{statement} changes the rows of {name}; {fix}")));
        }
        if lacks_column_names(table) {
            return Err(nameless(name));
        }
    }
    match (tables.is_empty(), any_nameless) {
        (true, Some(name)) => Err(nameless(&name)),
        (true, None) => Err(T::SCHEMA.no_column(T::SCHEMA.first_key_column())),
        (false, _) => Ok(tables),
    }
}

/// Returns every column that any statement names.
fn all_columns(table: &Table) -> Vec<String> {
    let mut all = table.columns.clone();
    all.extend(table.batches.iter().flat_map(|batch| batch.columns.iter().cloned()));
    all.sort();
    all.dedup();
    all
}

fn part(name: String, table: Table, schema: &'static TableSchema) -> TableData {
    let columns = all_columns(&table);
    let mut rows = Vec::new();
    for Batch { columns: listed, rows: values } in table.batches {
        let positions: Vec<_> =
            columns.iter().map(|column| listed.iter().position(|name| name == column)).collect();
        for mut row in values {
            let damage = corruption(&listed, &row, schema);
            let cell = |(column, position): (&String, &Option<usize>)| match position
                .and_then(|at| row.get_mut(at))
            {
                Some(Value::Literal(text) | Value::Expression(text)) => std::mem::take(text),
                Some(Value::Default) | None => table.defaults.get(column).cloned().unwrap_or_default(),
            };
            rows.push((columns.iter().zip(&positions).map(cell).collect(), damage));
        }
    }
    build_table(name, columns, rows, schema)
}

fn corruption(columns: &[String], row: &[Value], schema: &TableSchema) -> Option<String> {
    if row.len() != columns.len() {
        return Some(format!("the row has {} values for {} columns", row.len(), columns.len()));
    }
    // Times such as now() are either not imported, or rejected where a number is read.
    let matters = |column: &str| {
        schema.known_columns.contains(&column) && !column.ends_with("time") && !column.starts_with("gmt_")
    };
    columns.iter().zip(row).find_map(|(column, value)| match value {
        Value::Expression(text) if matters(column) => {
            let text: String = text.chars().take(60).collect();
            Some(format!("{column} is the SQL expression {text}; export the table from the database instead"))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    static SHAPE: TableSchema = TableSchema {
        scheduler: "Shop",
        known_columns: &["id", "name", "note"],
        header_columns: &[&["name", "id"]],
        identifier_columns: &["name"],
        essential_columns: &[],
        row_keys: &["name"],
    };

    #[derive(Clone)]
    struct Shop;

    impl std::fmt::Display for Shop {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("shop")
        }
    }

    impl SourceTable for Shop {
        const SCHEMA: &'static TableSchema = &SHAPE;
        const EXAMPLE: &'static str = "shop";

        fn from_file_name(_: &str) -> Option<Shop> {
            None
        }

        fn is_without_jobs(_: &str) -> bool {
            false
        }

        fn required_columns(&self) -> &'static [&'static str] {
            &[]
        }
    }

    fn rows(text: &str) -> Vec<String> {
        assert!(is_dump(text, &SHAPE));
        let parts = read::<Shop>(text, QuoteStyle::Doubled).unwrap_or_else(|error| panic!("{error}"));
        let row = |row: &super::super::Record| format!("{:?} {:?}", row.get("name"), row.get("note"));
        parts.iter().flat_map(|part| part.rows.iter().map(row)).collect()
    }

    #[test]
    fn mysql_dump_takes_columns_from_create_table() {
        let dump = "-- MySQL dump 10.13\n/*!40101 SET NAMES utf8mb4 */;\nDROP TABLE IF EXISTS `t`;\n\
                    CREATE TABLE `t` (\n  `id` int(11) NOT NULL COMMENT 'a, (b',\n  `name` varchar(9) DEFAULT ';',\n\
                    `note` enum('x','y'),\n  PRIMARY KEY (`id`),\n  KEY `i` (`name`,`id`)\n) ENGINE=InnoDB;\n\
                    INSERT INTO `shop`.`t` VALUES (1,'it\\'s \"a\"; -- b\\n','x''y'),(2,'z',NULL);\n\
                    INSERT INTO `t` VALUES (3,_binary '\\0',b'1');\nUNLOCK TABLES;\n\
                    CREATE TABLE `log` (`id` int);\nINSERT INTO `log` VALUES (7);\n";
        assert_eq!(
            rows(dump),
            [r#"Some("it's \"a\"; -- b") Some("x'y")"#, r#"Some("z") None"#, r#"Some("\0") Some("b'1'")"#]
        );
    }

    #[test]
    fn standard_sql_takes_columns_from_inserts_and_keeps_backslashes() {
        let dump = "INSERT INTO public.\"T\" (id, \"NAME\", note) VALUES (1, 'a\\', to_date('2031', 'YYYY'));\n\
                    insert into t (id, name) values (2, N'订单');";
        assert_eq!(rows(dump), [r#"Some("a\\") Some("to_date('2031', 'YYYY')")"#, r#"Some("订单") None"#]);
    }

    #[test]
    fn truncated_dump_or_missing_column_names_is_an_error() {
        let error = |text: &str| {
            read::<Shop>(text, QuoteStyle::Doubled).expect_err("the dump is invalid").to_string()
        };
        assert!(error("INSERT INTO `t` (`id`,`name`) VALUES (1,'a").contains("a string is not terminated"));
        assert!(error("INSERT INTO `t` (`id`,`name`) VALUES (1").contains("a row is not terminated"));
        assert!(error("INSERT INTO `t` VALUES (1,'a');").contains("dump the CREATE TABLE too"));
        assert!(error("-- nothing\nCREATE TABLE `log` (`id` int);").starts_with("has no column name"));
    }
}
