//! Uses etcd-client as a test tells it to. driver_test.go describes the commands and the output.

mod etcd;

use etcd_client::{Client, Error, WatchOptions};
use std::{convert::Infallible, time::Duration};
use tokio::task::{spawn, spawn_blocking};
use tokio::time::{sleep, timeout};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const TIME_PER_EVENT: Duration = Duration::from_millis(1);
/// The crate reopens no stream, so the driver does, after the same delay as jetcd.
const REOPEN_DELAY: Duration = Duration::from_millis(500);

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().collect();
    let endpoints: Vec<&str> = args[3].split(',').collect();
    let client = etcd::connect(&args[1], &args[2], &endpoints).await?;
    println!("ready");
    while let Some(line) = spawn_blocking(|| std::io::stdin().lines().next()).await? {
        let mut client = client.clone();
        match line?.split_once(' ') {
            Some(("read", key)) => spawn(read(client, key.into())),
            Some(("write", key)) => spawn(write(client, key.into())),
            Some(("watch", key)) => spawn(watch(client, key.into())),
            Some(("renew", ttl)) => {
                let lease = client.lease_grant(ttl.parse()?, None).await?;
                spawn(renew(client, lease.id()))
            }
            other => return Err(format!("unknown command {other:?}").into()),
        };
    }
    Ok(())
}

async fn read(mut client: Client, key: String) {
    loop {
        report("read", client.get(key.as_str(), None)).await;
        sleep(PAUSE).await;
    }
}

async fn write(mut client: Client, key: String) {
    loop {
        report("write", client.put(key.as_str(), "", None)).await;
        sleep(PAUSE).await;
    }
}

async fn report<T>(activity: &str, call: impl Future<Output = Result<T, Error>>) {
    match timeout(CALL_TIMEOUT, call).await {
        Ok(Ok(_)) => println!("ok {activity}"),
        Ok(Err(error)) => println!("failed {activity} {error}"),
        Err(elapsed) => println!("failed {activity} {elapsed}"),
    }
}

async fn renew(mut client: Client, lease: i64) {
    loop {
        let Err(error) = renew_on_one_stream(&mut client, lease).await;
        println!("failed renewal {error}");
        sleep(REOPEN_DELAY).await;
    }
}

async fn renew_on_one_stream(client: &mut Client, lease: i64) -> Result<Infallible, Failure> {
    let (mut keeper, mut responses) = client.lease_keep_alive(lease).await?;
    loop {
        keeper.keep_alive().await?;
        let response = responses.message().await?.ok_or("the stream has ended")?;
        if response.ttl() <= 0 {
            return Err("the lease has expired".into());
        }
        println!("ok renewal");
        sleep(RENEWAL_INTERVAL).await;
    }
}

async fn watch(mut client: Client, key: String) {
    let mut next_revision = 0;
    loop {
        let Err(error) = watch_on_one_stream(&mut client, &key, &mut next_revision).await;
        println!("failed change {error}");
        sleep(REOPEN_DELAY).await;
    }
}

async fn watch_on_one_stream(
    client: &mut Client,
    key: &str,
    next_revision: &mut i64,
) -> Result<Infallible, Failure> {
    let options = WatchOptions::new().with_start_revision(*next_revision);
    let mut stream = client.watch(key, Some(options)).await?;
    loop {
        let response = stream.message().await?.ok_or("the stream has ended")?;
        println!("response");
        if response.canceled() {
            *next_revision = response.compact_revision().max(*next_revision);
            return Err(format!("the watch is canceled: {}", response.cancel_reason()).into());
        }
        if response.created() {
            println!("created");
        }
        for kv in response.events().iter().filter_map(|event| event.kv()) {
            *next_revision = kv.mod_revision() + 1;
            println!("event {}", kv.version());
            sleep(TIME_PER_EVENT).await;
        }
    }
}
