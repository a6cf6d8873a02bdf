//! One sentence for an edit of a flag and its result.
//!
//! ```text
//!   flag shop/pay: off → on for qa in prod; rule qa added: if team is "qa", serve on    main
//!   flag shop/pay: team=qa: off → on in prod                                            example
//!   flag shop/pay: rule qa added in prod: if team is "qa", serve on                     repetition
//! ```
//!
//! A repetition stays in the description, because programs read its fields.

use super::{Fact, Role};

/// What users get after an edit.
#[derive(Default)]
pub(super) struct Results {
    /// The summaries before and after, if they differ.
    pub headline: Option<Fact>,
    /// That nobody or somebody gets another variant, or that this is not known; and the same in the
    /// words for the end of a sentence.
    pub verdict: Option<(Fact, &'static str)>,
    /// Who gets another variant.
    pub cases: Vec<Fact>,
}

impl Results {
    /// The facts of a flag that is not edited itself.
    pub(super) fn alone(self) -> Vec<Fact> {
        let verdict = self.verdict.map(|(fact, _)| fact);
        self.headline.into_iter().chain(verdict).chain(self.cases).collect()
    }

    /// The facts of an edited flag or segment, which `label` names. `is_summarized`: the headline
    /// says all about the edits.
    pub(super) fn with_edits(
        mut self,
        label: &str,
        mut edits: Vec<Fact>,
        is_summarized: bool,
    ) -> Vec<Fact> {
        if edits.is_empty() {
            return self.alone();
        }
        for case in &mut self.cases {
            case.role = Role::Example;
        }
        // Each of several edits has its own sentence, after that about their common result.
        let [edit] = edits.as_mut_slice() else {
            return [self.alone(), edits].concat();
        };

        let main = if let Some(headline) = &mut self.headline {
            if !is_summarized {
                let what = edit.head.strip_prefix(label).and_then(|it| it.strip_prefix(": "));
                let what = what.unwrap_or(&edit.head);
                headline.tail = format!("{}; {what}{}", headline.tail, edit.tail);
            }
            edit.role = Role::Repetition;
            headline
        } else {
            edit
        };
        if let Some((verdict, words)) = &mut self.verdict {
            main.tail = format!("{}; {words}", main.tail);
            verdict.role = Role::Repetition;
        }

        let mut all = [self.alone(), edits].concat();
        all.sort_by_key(|fact| fact.role != Role::Main);
        all
    }
}
