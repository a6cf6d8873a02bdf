//! Generates `Debug` for messages with passwords, tokens or secrets: fields with the option `debug_redact` are not printed.

use std::collections::BTreeSet;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, MessageDescriptor};

use super::services::snake_case;

/// The messages with such fields.
pub fn messages(pool: &DescriptorPool) -> Vec<MessageDescriptor> {
    let all = pool.all_messages();
    all.filter(|message| message.fields().any(|field| is_redacted(&field))).collect()
}

fn is_redacted(field: &FieldDescriptor) -> bool {
    let options = field.options();
    let option = options.get_field_by_name("debug_redact");
    option.is_some_and(|value| value.as_bool() == Some(true))
}

/// The implementation of `Debug` for a message and its unions. It replaces that of prost, which prints all fields.
pub fn debug(message: &MessageDescriptor) -> String {
    let (mut shown, mut unions) = (vec![], BTreeSet::new());
    for field in message.fields() {
        let union = field.containing_oneof();
        let union = union.filter(|union| !union.is_synthetic());
        let name = match &union {
            Some(union) if unions.insert(union.name().to_owned()) => union.name(),
            None if !is_redacted(&field) => field.name(),
            _ => continue,
        };
        let name = snake_case(name);
        shown.push(format!(".field(\"{name}\", &self.r#{name})"));
    }
    let (name, shown) = (message.name(), shown.concat());
    let print = format!("f.debug_struct(\"{name}\"){shown}.finish_non_exhaustive()");
    let mut code = implementation(name, &print);
    for union in unions {
        let union = camel_case(&union);
        let path = format!("{}::{union}", snake_case(name));
        code += &implementation(&path, &format!("f.write_str(\"{union}(..)\")"));
    }
    code
}

fn implementation(path: &str, print: &str) -> String {
    format!(
        "impl ::core::fmt::Debug for {path} {{\n\
         fn fmt(&self, f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {{ {print} }}\n\
         }}\n"
    )
}

/// The name of a type for the name of a union, as in the generated code.
fn camel_case(name: &str) -> String {
    let words = name.split('_');
    let words = words.map(|word| match word.split_at_checked(1) {
        Some((first, rest)) => first.to_ascii_uppercase() + rest,
        None => String::new(),
    });
    words.collect()
}
