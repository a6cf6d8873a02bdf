//! Writes the generated code and the descriptors.

use std::error::Error;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use protox::prost_reflect::prost_types::FileDescriptorSet;
use protox::prost_reflect::{MessageDescriptor, MethodDescriptor};

use super::services::Services;
use super::{keys, methods, redacted, services};

/// A part of the schema.
pub struct Selection {
    pub files: FileDescriptorSet,
    pub methods: Vec<MethodDescriptor>,
    /// Its messages with fields that `Debug` must not print.
    pub redacted: Vec<MessageDescriptor>,
}

/// Writes everything to `out`, and the part for keys once more to `out/keys`.
pub fn generate(schema: &Path, out: &Path) -> Result<(), Box<dyn Error>> {
    let mut files = vec![];
    collect(schema, &mut files)?;
    // The order of the files determines the order of the generated code.
    files.sort();

    let mut compiler = protox::Compiler::new([schema])?;
    compiler.include_imports(true).include_source_info(true).open_files(&files)?;
    let pool = compiler.descriptor_pool();
    let all = Selection {
        files: compiler.file_descriptor_set(),
        methods: pool.services().flat_map(|it| it.methods().collect::<Vec<_>>()).collect(),
        redacted: redacted::messages(&pool),
    };
    write_descriptors(compiler, schema, out)?;
    write(keys::select(&all), prost_build::Config::new(), Services::Keys, &out.join("keys"))?;

    let mut config = prost_build::Config::new();
    // prost derives these only without lists of messages, and the answers were released with them.
    for name in [
        "EffectDescription",
        "CommitChangeResponse",
        "ProposeChangeResponse",
        "ApplyChangeResponse",
    ] {
        config.message_attribute(format!(".meridian.v1.{name}"), "#[derive(Eq, Hash)]");
    }
    config
        .extern_path(".meridian.peer", "::meridian_record::peer")
        .extern_path(".meridian.record", "::meridian_record::schema")
        .extern_path(".mvccpb", "::meridian_record::mvccpb");
    write(all, config, Services::All, out)
}

fn write(
    selection: Selection,
    mut config: prost_build::Config,
    generator: Services,
    out: &Path,
) -> Result<(), Box<dyn Error>> {
    fs::create_dir_all(out)?;
    fs::write(out.join("revisions.rs"), methods::revisions(&selection.methods))?;
    fs::write(out.join("methods.rs"), services::method_list(&selection.methods))?;

    config
        .out_dir(out)
        .bytes(["."])
        .skip_debug(selection.redacted.iter().map(|message| format!(".{}", message.full_name())))
        .service_generator(Box::new(generator))
        .compile_fds(selection.files)?;
    for message in &selection.redacted {
        let file = out.join(format!("{}.rs", message.package_name()));
        let mut file = fs::OpenOptions::new().append(true).open(file)?;
        file.write_all(redacted::debug(message).as_bytes())?;
    }
    Ok(())
}

fn write_descriptors(
    mut compiler: protox::Compiler,
    schema: &Path,
    out: &Path,
) -> Result<(), Box<dyn Error>> {
    fs::write(out.join("documented.bin"), compiler.encode_file_descriptor_set())?;
    compiler.include_source_info(false);
    fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;

    let mut keys = protox::Compiler::new([schema])?;
    keys.include_imports(true).open_files(["etcd/kv.proto", "etcd/watch.proto"])?;
    fs::write(out.join("keys.bin"), keys.encode_file_descriptor_set())?;
    Ok(())
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|e| e == "proto") {
            files.push(path);
        }
    }
    Ok(())
}
