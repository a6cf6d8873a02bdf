//! The name of a flag in arguments: `shop/dark`, like documents and secrets, or `shop dark`.

use clap::Args;

use crate::failure::Failure;

#[derive(Clone, Debug, Args)]
pub(crate) struct FlagName {
    /// The flag as APPLICATION/FLAG, or only its application
    #[arg(value_name = "APPLICATION[/FLAG]")]
    pub(crate) application: String,
    /// The name of the flag; leave it out after APPLICATION/FLAG
    #[arg(default_value = "", hide_default_value = true)]
    pub(crate) flag: String,
}

impl FlagName {
    /// Splits `APPLICATION/FLAG`. What the parser took for the flag is then the `next` argument, if the command has one.
    pub(crate) fn split(&mut self, next: Option<&mut Option<String>>) -> Result<(), Failure> {
        reject_surplus(match (split_application(&mut self.application, &mut self.flag), next) {
            (Some(word), Some(next)) => next.replace(word),
            (word, _) => word,
        })?;
        if self.flag.is_empty() {
            let failure =
                Failure::usage(format!("{:?} is not the name of a flag", self.application));
            return Err(
                failure.hint("write APPLICATION/FLAG; `meridian flag list` shows all flags")
            );
        }
        Ok(())
    }
}

/// Moves the second part of `APPLICATION/NAME` to `name`, and returns the argument that the parser has put there.
pub(crate) fn split_application(application: &mut String, name: &mut String) -> Option<String> {
    let (first, second) = application.split_once('/')?;
    let next = std::mem::replace(name, second.into());
    *application = first.into();
    (!next.is_empty()).then_some(next)
}

pub(crate) fn reject_surplus(word: Option<String>) -> Result<(), Failure> {
    word.map_or(Ok(()), |word| Err(Failure::usage(format!("unexpected argument {word:?}"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_have_the_same_meaning() {
        let split = |line: &str| {
            let mut words = line.split(' ').map(str::to_owned);
            let mut name =
                FlagName { application: words.next()?, flag: words.next().unwrap_or_default() };
            let mut next = words.next();
            name.split(Some(&mut next)).ok()?;
            Some([name.application, name.flag, next.unwrap_or_default()].join(","))
        };
        for (line, expected) in [
            ("shop dark 25", Some("shop,dark,25")),
            ("shop/dark 25", Some("shop,dark,25")),
            ("shop/ui/dark", Some("shop,ui/dark,")),
            ("shop/dark 25 50", None),
            ("shop/", None),
            ("shop", None),
        ] {
            assert_eq!(split(line).as_deref(), expected, "{line}");
        }
    }
}
