//! Generates a module for each schema in $TROUPE_SCHEMAS, or else for those that libtroupe-dev installs.

use std::{env, error::Error, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let schemas = env::var("TROUPE_SCHEMAS").unwrap_or("/usr/include/troupe/messages".into());
    let out = env::var("OUT_DIR")?;
    println!("cargo:rerun-if-env-changed=TROUPE_SCHEMAS\ncargo:rerun-if-changed={schemas}");

    let mut compiler = capnpc::CompilerCommand::new();
    let mut modules = String::from("pub use capnp::schema_capnp;\n");
    let mut files = vec!["/usr/include/capnp/stream.capnp".into()]; // the result type of ByteStream.write
    for entry in fs::read_dir(&schemas).map_err(|why| format!("{schemas}: {why}"))? {
        files.push(entry?.path());
    }
    for file in files {
        if let Some(name) = file.file_name().and_then(|name| name.to_str()?.strip_suffix(".capnp")) {
            compiler.file(&file);
            modules += &format!("#[allow(warnings)] #[path = \"{out}/{name}_capnp.rs\"] pub mod {name}_capnp;\n");
        }
    }
    compiler.src_prefix(&schemas).src_prefix("/usr/include/capnp").run()?;
    Ok(fs::write(format!("{out}/schemas.rs"), modules)?)
}
