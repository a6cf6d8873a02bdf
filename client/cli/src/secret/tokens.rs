//! `meridian secret tokenize`, `detokenize` and `retokenize`: each converts the lines of standard input.

use clap::Args;
use meridian_client::Client;
use meridian_client::secret::Tokens;
use meridian_domain::secret::tokens::TOKENS_MAX;
use serde_json::json;

use crate::failure::Failure;
use crate::out::Out;

/// A kind of tokens.
#[derive(Debug, Args)]
pub(super) struct Kind {
    /// The kind of the values, APPLICATION/NAME; each kind has its own permissions and tokens
    kind: String,
    /// random: another token each time; deterministic: the same token for the same value; format: digits and letters are
    /// replaced by others, and nothing is stored; encrypted: the encrypted value, and nothing is stored
    #[arg(long, default_value = "random", value_parser = ["random", "deterministic", "format", "encrypted"])]
    mode: String,
}

/// Tokens on standard input.
#[derive(Debug, Args)]
pub(super) struct GivenTokens {
    #[command(flatten)]
    kind: Kind,
    /// With `--mode format`: the number of their key, if it was replaced since
    #[arg(
        long = "token-key",
        value_name = "NUMBER",
        default_value_t = 0,
        hide_default_value = true
    )]
    key: u32,
}

/// Converts the lines of standard input, as many at a time as a request may have.
async fn convert_lines<F>(
    out: &mut Out,
    name: &str,
    convert: impl Fn(Vec<String>) -> F,
) -> Result<(), Failure>
where
    F: Future<Output = Result<Tokens, meridian_client::Error>>,
{
    let lines: Result<Vec<String>, _> = std::io::stdin().lines().collect();
    let lines = lines.map_err(|error| Failure::io("cannot read standard input", &error))?;
    let is_json = out.is_json();
    let (mut all, mut key) = (vec![], 0);
    for lines in lines.chunks(TOKENS_MAX) {
        let found = convert(lines.to_vec()).await?;
        key = found.key;
        if is_json {
            all.extend(found.tokens);
        } else {
            found.tokens.iter().try_for_each(|line| out.line(line))?;
        }
    }
    if is_json {
        let mut answer = json!({name: all});
        if let Some(answer) = answer.as_object_mut().filter(|_| key > 0) {
            answer.insert("key".into(), json!(key));
        }
        out.json(&answer)?;
    }
    Ok(())
}

impl Kind {
    pub(super) async fn tokenize(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let convert = |lines| client.tokenize_with_key(&self.kind, &self.mode, lines);
        convert_lines(out, "tokens", convert).await
    }
}

impl GivenTokens {
    fn tokens(&self, tokens: Vec<String>) -> Tokens {
        let key = self.key;
        Tokens { tokens, key }
    }

    async fn values(
        &self,
        client: &Client,
        masked: bool,
        tokens: Vec<String>,
    ) -> Result<Tokens, meridian_client::Error> {
        let Kind { kind, mode } = &self.kind;
        let given = self.tokens(tokens);
        let values = client.detokenize_with_key(kind, mode, given, masked);
        Ok(Tokens { tokens: values.await?, key: 0 })
    }

    pub(super) async fn detokenize(
        &self,
        client: &Client,
        out: &mut Out,
        masked: bool,
    ) -> Result<(), Failure> {
        let convert = |lines| self.values(client, masked, lines);
        convert_lines(out, "values", convert).await
    }

    pub(super) async fn retokenize(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let Kind { kind, mode } = &self.kind;
        let convert = |lines| client.retokenize(kind, mode, self.tokens(lines));
        convert_lines(out, "tokens", convert).await
    }
}
