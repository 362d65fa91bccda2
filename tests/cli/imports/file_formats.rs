//! Tests importing the same two rows from the file formats of different database tools.

use raftsman::import::xxl_job::Table;
use raftsman::import::{QuoteStyle, ReadOptions, Record, read};

const COLUMNS: &str = "(id, job_group, glue_type, executor_param)";
/// A script with a backtick, a backslash, a quote, a semicolon and a line break.
const SCRIPT: &str = "d=`date`; find . -exec echo 'é' {} \\;\nexit";
const IN_MYSQL: &str = r"'d=`date`; find . -exec echo \'é\' {} \\;\nexit'";
const IN_STANDARD_SQL: &str = "'d=`date`; find . -exec echo ''é'' {} \\;\nexit'";

fn records(text: &str, dialect: QuoteStyle) -> Result<Vec<Record>, String> {
    let parts = read::<Table>(text.as_bytes(), ReadOptions { dialect, encoding: None });
    Ok(parts.map_err(|error| error.to_string())?.into_iter().flat_map(|part| part.rows).collect())
}

/// Returns the id and the parameter of each row, or the reason why the row is invalid.
fn rows(text: &str) -> Vec<String> {
    let row = |record: &Record| {
        let cell = |column| record.get(column).unwrap_or("NULL");
        record
            .corruption()
            .map_or_else(|| format!("{} {}", cell("id"), cell("executor_param")), str::to_owned)
    };
    records(text, QuoteStyle::Doubled)
        .unwrap_or_else(|error| panic!("{error}:\n{text}"))
        .iter()
        .map(row)
        .collect()
}

fn insert(table: &str, id: u32, param: &str) -> String {
    format!("INSERT INTO {table} {COLUMNS} VALUES ({id}, 1, 'BEAN', {param})")
}

#[test]
fn comments_warnings_and_separators_hide_no_row() {
    let (first, second) = (insert("`xxl_job_info`", 1, "'a'"), insert("`xxl_job_info`", 2, "'b'"));
    let trigger = insert("`xxl_job_info`", 9, "'trigger'");
    for text in [
        format!("#\n# XXL-JOB's tables\n\nSET NAMES utf8mb4;\n{first};\n{second};"),
        format!("mysqldump: [Warning] Using a password can be insecure.\n{first};\n{second};"),
        format!("{first};\nWarning: A partial dump. If you don't want GTIDs, pass a flag.\n{second};"),
        format!("\\restrict abc\nBEGIN;\n{first};\n{second};\nCOMMIT;"),
        format!("{first}\n{second}"),
        format!("SET IDENTITY_INSERT xxl_job_info ON\n{}\nGO\n{second}\nGO\n", first.replace(" INTO", "")),
        format!("{first}\n/\n{second}\n/\n"),
        format!("DELIMITER $$\n{first}$$ {second}$$\nDELIMITER ;"),
        format!("{first};\r-- next\r{second};\r"),
        format!("\u{feff}{first};\n\u{feff}{second};"),
        format!(
            "{first}\nON DUPLICATE KEY\nUPDATE id = 1;\n{}",
            second.replace("INSERT", "insert low_priority ignore")
        ),
        format!("{first};\nDELETE FROM xxl_job_info WHERE id = 2;\n{};", second.replace("VALUES", "value")),
        format!(
            "{first};\nDELIMITER ;;\nCREATE PROCEDURE p() BEGIN\nSET x=1;\n{trigger};\nEND;;\nDELIMITER ;\n{second};"
        ),
        format!("{first};\nCREATE TRIGGER t AFTER DELETE ON x BEGIN\nSELECT 1;\n{trigger};\nEND;\n{second};"),
        format!("{first};\nCREATE FUNCTION f() AS $f$ it's;\n{trigger}; $f$;\n{second};"),
    ] {
        assert_eq!(rows(&text), ["1 a", "2 b"], "{text}");
    }
}

#[test]
fn each_statement_is_read_by_its_own_columns() {
    let text = "CREATE TABLE xxl_job_info (id int, executor_param text DEFAULT 'none', job_group int, glue_type text);
        INSERT INTO xxl_job_info (glue_type, job_group, executor_param, id) VALUES ('BEAN', 1, 'a', 1);
        INSERT INTO xxl_job_info VALUES (2, 'b', 1, 'BEAN'), (3, DEFAULT, 1, 'BEAN'), (4, 'short');
        INSERT INTO xxl_job_info (job_group, glue_type) VALUES (1, 'BEAN');";
    assert_eq!(rows(text), ["1 a", "2 b", "3 none", "the row has 2 values for 4 columns", "NULL none"]);
}

#[test]
fn backslashes_follow_the_database_and_not_the_content() {
    let escaped = r"d=`date`; find . -exec echo '\303\251' {} \\;\nexit";
    let hex: String = SCRIPT.bytes().map(|byte| format!("{byte:02X}")).collect();
    for text in [
        insert("`xxl_job_info`", 1, IN_MYSQL),
        insert("xxl_job.xxl_job_info", 1, IN_MYSQL),
        format!("-- MariaDB dump\n{}", insert("\"xxl_job_info\"", 1, IN_MYSQL)),
        format!("SET standard_conforming_strings = on;\n{}", insert("xxl_job_info", 1, IN_STANDARD_SQL)),
        format!("SET sql_mode = 'NO_BACKSLASH_ESCAPES';\n{}", insert("`xxl_job_info`", 1, IN_STANDARD_SQL)),
        format!("PRAGMA foreign_keys=OFF;\n{}", insert("xxl_job_info", 1, IN_STANDARD_SQL)),
        insert("[dbo].[xxl_job_info]", 1, &format!("N{IN_STANDARD_SQL}")),
        insert("public.xxl_job_info", 1, &format!("{IN_STANDARD_SQL}::character varying(512)")),
        insert("public.xxl_job_info", 1, &format!("E'{}'", escaped.replace('\'', "''"))),
        insert("public.xxl_job_info", 1, &format!("$q${SCRIPT}$q$")),
        insert("xxl_job_info", 1, &format!("0x{hex}")),
        format!("COPY public.xxl_job_info {COLUMNS} FROM stdin;\r\n1\t1\tBEAN\t{escaped}\r\n\\.\r\n"),
    ] {
        assert_eq!(rows(&text), [format!("1 {SCRIPT}")], "{text}");
    }
    let ambiguous = insert("xxl_job_info", 1, r"'a\nb'");
    assert!(
        records(&ambiguous, QuoteStyle::Doubled).is_err_and(|error| error.contains("--backslash-escapes"))
    );
    assert_eq!(
        records(&ambiguous, QuoteStyle::Backslash).expect("the dump is valid")[0].get("executor_param"),
        Some("a\nb")
    );
}

#[test]
fn the_rows_of_another_table_are_not_read_as_statements() {
    let text = format!(
        "COPY public.notes (text) FROM stdin;\nit's; INSERT INTO (\n\\.\nUPDATE notes SET text = '';\n\
         COPY public.xxl_job_info {COLUMNS} FROM stdin;\n1\t1\tBEAN\t\\N\n\\.\n"
    );
    assert_eq!(rows(&text), ["1 NULL"]);
}

#[test]
fn unsupported_or_truncated_statement_is_rejected_with_its_line() {
    let first = insert("`xxl_job_info`", 1, "'a'");
    for (rest, cause) in [
        (";\nUPDATE xxl_job_info SET executor_param = 'b';", "UPDATE changes"),
        (";\nDELETE FROM xxl_job_info WHERE id = 1;", "DELETE changes"),
        (";\nINSERT INTO xxl_job_info SELECT * FROM old;", "without VALUES"),
        (";\nINSERT INTO xxl_job_info SET id = 2;", "INSERT ... SET"),
        (";\nLOAD DATA INFILE 'more.csv' INTO TABLE xxl_job_info;", "LOAD DATA"),
        (";\nCOPY xxl_job_info FROM stdin;\n2\t1\tBEAN\tb\n", "is the file truncated?"),
        (";\nCOPY xxl_job_info FROM stdin WITH csv;\n2,1,BEAN,b\n\\.\n", "COPY with options"),
        (";\n(2, 1, 'BEAN', 'b');", "not part of a statement"),
        (",\n", "is the file truncated?"),
        ("\nmysqldump: Error 2013: Lost connection", "mysqldump: Error 2013"),
    ] {
        let error = records(&format!("{first}{rest}"), QuoteStyle::Doubled).expect_err(rest);
        assert!(error.contains("line 2") && error.contains(cause), "{rest}: {error}");
    }
    for expression in ["CONCAT('a', 'b')", "'a' || chr(10) || 'b'", "@param"] {
        let damage = rows(&insert("xxl_job_info", 1, expression));
        assert!(damage[0].starts_with("executor_param is the SQL expression"), "{damage:?}");
    }
}

#[test]
fn separated_text_keeps_line_breaks_quotes_and_backslashes_in_a_cell() {
    let header = "id\tjob_group\texecutor_param\tglue_type";
    for (cell, param) in [
        ("a\r\\nb", "a\r\nb"),
        ("\"a\nb\"", "a\nb"),
        ("\"say \"\"hi\"\"\"", "say \"hi\""),
        ("\"hi\"", "\"hi\""),
        ("C:\\data\\new", "C:\\data\\new"),
        ("C:\\\\data", "C:\\data"),
    ] {
        for line_end in ["\n", "\r\n"] {
            let text = [header, &format!("1\t1\t{cell}\tBEAN"), "", "2\t1\tb\tBEAN", ""].join(line_end);
            assert_eq!(rows(&text), [format!("1 {param}"), "2 b".into()], "{text:?}");
        }
    }
    let header = "id,job_group,glue_type,executor_param";
    assert_eq!(rows(&format!("# Jobs\n{header}\n1,1,BEAN,\"x\nINSERT INTO y\"\n")), ["1 x\nINSERT INTO y"]);
    assert_eq!(rows(&format!("{header}\r1,1,BEAN,\"a\nb\"\r2,1,BEAN,c\r")), ["1 a\nb", "2 c"]);
    let unclosed = records(&format!("{header}\n1,1,BEAN,\"a\n2,1,BEAN,b\n"), QuoteStyle::Doubled);
    assert!(unclosed.is_err_and(|error| error.contains("line 2 has a quote that is never closed")));
}

#[test]
fn json_loses_no_row_to_a_warning_or_a_missing_key() {
    let text = r#"mysql: [Warning] Using a password on the command line interface can be insecure.
        [{"id": 1, "glueType": "BEAN", "executorParam": "a"}, {"id": 2, "executorParam": "b"}]"#;
    assert_eq!(rows(text), ["1 a", "2 b"]);
}
