//! How jobs, their output and their errors are presented to people.
//!
//! The API, the command line and notifications share these functions. Their results may improve between releases, so
//! `apply` and stored hashes must not depend on them.

mod error_line;
mod input;
mod job_name;
mod page_text;
mod terminal;

pub use error_line::{error_line, script_error_line};
pub use input::{InputSearch, input_preview};
pub use job_name::{is_generated_task_id, job_name, name_of};
pub use page_text::page_text;
pub use terminal::{terminal_text, without_colours};

/// Cuts a text to `chars_max` characters, of which the last is then an ellipsis.
pub fn shortened(text: &str, chars_max: usize) -> String {
    if text.chars().nth(chars_max).is_none() {
        return text.to_owned();
    }
    text.chars().take(chars_max.saturating_sub(1)).chain(['…']).collect()
}
