//! Creates and starts an instance, and runs a command in it, all in one round trip.
//!
//!     cargo run -- /var/lib/troupe/bus.socket IMAGE NAME COMMAND...

include!(concat!(env!("OUT_DIR"), "/schemas.rs"));

use bus_capnp::{bus, byte_stream};
use capnp::capability::Promise;
use capnp_rpc::{pry, rpc_twoparty_capnp::Side, twoparty::VatNetwork, RpcSystem};
use futures::{executor::LocalPool, task::LocalSpawnExt, AsyncReadExt, FutureExt};
use std::{env, error::Error, io, os::unix::net::UnixStream, process};

/// The daemon calls it with the command's output.
struct Output<To>(To);

impl<To: io::Write> byte_stream::Server for Output<To> {
    fn write(&mut self, params: byte_stream::WriteParams, _: byte_stream::WriteResults) -> Promise<(), capnp::Error> {
        Promise::ok(pry!(self.0.write_all(pry!(pry!(params.get()).get_bytes()))))
    }

    fn end(&mut self, _: byte_stream::EndParams, _: byte_stream::EndResults) -> Promise<(), capnp::Error> {
        Promise::ok(pry!(self.0.flush()))
    }
}

/// Returns the command's exit code.
async fn launch(bus: bus::Client, image: &str, name: &str, command: &[String]) -> capnp::Result<i32> {
    let project = bus.project_request().send().pipeline.get_project();
    let mut create = project.instances_request().send().pipeline.get_instances().create_request();
    create.get().set_name(name);
    create.get().set_start(true);
    let mut source = create.get().init_source();
    source.set_type("image");
    source.set_alias(image);

    let mut exec = create.send().pipeline.get_instance().exec_request();
    exec.get().init_command().set_command(command)?;
    exec.get().set_stdout(capnp_rpc::new_client(Output(io::stdout())));
    exec.get().set_stderr(capnp_rpc::new_client(Output(io::stderr())));
    let process = exec.send().pipeline.get_process(); // dropping it would kill the command
    let ended = process.wait_request().send().promise.await?;
    Ok(ended.get()?.get_exit_code())
}

fn run(arguments: &[String]) -> Result<i32, Box<dyn Error>> {
    let [_, socket, image, name, command @ ..] = arguments else {
        return Err("Usage: launch SOCKET IMAGE NAME COMMAND...".into());
    };
    let (reader, writer) = async_io::Async::new(UnixStream::connect(socket)?)?.split();
    let mut rpc = RpcSystem::new(Box::new(VatNetwork::new(reader, writer, Side::Client, Default::default())), None);
    let bus = rpc.bootstrap(Side::Server);
    let mut pool = LocalPool::new();
    pool.spawner().spawn_local(rpc.map(drop))?; // its error also fails the calls
    Ok(pool.run_until(launch(bus, image, name, command))?)
}

fn main() {
    process::exit(run(&env::args().collect::<Vec<_>>()).unwrap_or_else(|why| {
        eprintln!("Error: {why}");
        1
    }))
}
