//! LISTEN and NOTIFY, as the driver tokio-postgres sees them.

use std::future::poll_fn;

use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_postgres::error::SqlState;
use tokio_postgres::{AsyncMessage, Client, Error, NoTls, Notification};

use crate::support::Running;

struct Listener {
    client: Client,
    heard: UnboundedReceiver<Result<Notification, Error>>,
}

impl Listener {
    async fn connect(running: &Running, sql: &str) -> Self {
        let settings = format!("host=127.0.0.1 port={} user=orrery", running.address.port());
        let (client, mut connection) = tokio_postgres::connect(&settings, NoTls).await.unwrap();
        let (sender, heard) = unbounded_channel();
        tokio::spawn(async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                // The test may be over.
                match message {
                    Ok(AsyncMessage::Notification(notification)) => drop(sender.send(Ok(notification))),
                    Ok(_) => {}
                    Err(error) => return drop(sender.send(Err(error))),
                }
            }
        });
        client.batch_execute(sql).await.unwrap();
        Self { client, heard }
    }

    async fn run(&self, sql: &str) {
        self.client.batch_execute(sql).await.unwrap();
    }

    async fn next(&mut self) -> Notification {
        self.heard.recv().await.unwrap().unwrap()
    }
}

#[test]
fn an_idle_client_hears_at_once_and_a_busy_one_after_its_transaction() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let mut idle = Listener::connect(&running, r#"LISTEN "Ünï""#).await;
        let mut busy = Listener::connect(&running, r#"LISTEN "Ünï"; COMMIT; BEGIN"#).await;
        let sender = Listener::connect(&running, "").await;
        let sql = "SELECT pg_backend_pid()::int, pg_notify($1, $2)";
        let process: i32 = sender.client.query_one(sql, &[&"Ünï", &"ça va"]).await.unwrap().get(0);
        let heard = idle.next().await;
        assert_eq!((heard.process_id(), heard.channel(), heard.payload()), (process, "Ünï", "ça va"));
        busy.run("SELECT 1").await;
        assert!(busy.heard.is_empty());
        busy.run("ROLLBACK").await;
        assert_eq!(busy.next().await.payload(), "ça va");
    });
}

#[test]
fn discard_all_ends_the_listening() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let mut listener = Listener::connect(&running, "LISTEN a").await;
        let channels = "SELECT count(*) FROM pg_listening_channels()";
        assert_eq!(listener.client.query_one(channels, &[]).await.unwrap().get::<_, i64>(0), 1);
        listener.run("DISCARD ALL").await;
        assert_eq!(listener.client.query_one(channels, &[]).await.unwrap().get::<_, i64>(0), 0);
        listener.run("LISTEN a; DISCARD ALL").await;
        assert_eq!(listener.client.query_one(channels, &[]).await.unwrap().get::<_, i64>(0), 0);
        listener.run("LISTEN b; NOTIFY a; NOTIFY b").await;
        assert_eq!(listener.next().await.channel(), "b");
    });
}

#[test]
fn a_listener_that_stays_in_a_transaction_is_told_what_it_has_missed() {
    let running = Running::start();
    Runtime::new().unwrap().block_on(async {
        let listener = Listener::connect(&running, "LISTEN a; COMMIT; BEGIN").await;
        let flood = "SELECT count(pg_notify('a', repeat('x', 7990) || n)) FROM generate_series(1, 1100) AS n";
        let sender = Listener::connect(&running, flood).await;
        sender.run(flood).await;
        sender.run("NOTIFY a").await;
        let error = listener.client.batch_execute("COMMIT").await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::PROGRAM_LIMIT_EXCEEDED));
    });
}
