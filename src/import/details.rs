//! The description, owner and tags of an imported job.

use raftsman_domain::{Owner, Tag, limits};
use raftsman_protocol::pb;

use super::reason::{Note, Reason};

/// What the old scheduler knows about a job besides how it runs. Only job files get these fields, so that submitting
/// works with clusters that do not have them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub description: String,
    pub owner: String,
    pub tags: Vec<String>,
}

impl Details {
    /// Copies the details into `job`, and adds a note for each one that exceeds a limit.
    pub fn add_to(&self, job: &mut pb::Job, notes: &mut Vec<Note>) {
        let mut omit = |problem: String| notes.push(Note::new(Reason::NotCarried, problem));
        if !self.description.is_empty() {
            job.description = description(&self.description);
        }
        match Owner::new(&self.owner) {
            Ok(_) => job.owner.clone_from(&self.owner),
            Err(_) if self.owner.is_empty() => {}
            Err(error) => omit(format!("the owner {:?} {}", self.owner, error.problem)),
        }
        for tag in &self.tags {
            match Tag::new(tag) {
                Ok(_) if job.tags.len() < limits::TAGS_MAX => job.tags.push(tag.clone()),
                Ok(_) => omit(format!("the tag {tag:?} exceeds the limit of {} tags", limits::TAGS_MAX)),
                Err(error) => omit(format!("the tag {tag:?} {}", error.problem)),
            }
        }
        job.tags.sort();
        job.tags.dedup();
    }
}

/// Returns `text` as one line, cut to the longest description.
pub fn description(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let mut line = words.collect::<Vec<_>>().join(" ");
    while line.len() > limits::DESCRIPTION_BYTES_MAX {
        line.pop();
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_that_exceed_a_limit_are_cut_or_reported() {
        let tags = vec!["b".into(), "t".repeat(65), "a".into()];
        let details = Details { description: "订".repeat(400), owner: "o".repeat(65), tags };
        let (mut job, mut notes) = (pb::Job::default(), Vec::new());
        details.add_to(&mut job, &mut notes);
        assert_eq!((job.description.len(), job.owner.as_str(), notes.len()), (1023, "", 2));
        assert_eq!(job.tags, ["a", "b"]);
    }
}
