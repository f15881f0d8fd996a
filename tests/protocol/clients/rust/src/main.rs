//! RocketMQ's Rust client of release 5: rocketmq5 ENDPOINTS RUN STEP... prints "ok   STEP " or "FAIL STEP: why".
//!
//! Each step has the topic and the consumer group STEP-RUN, which are there already. This client has no push consumer,
//! no priorities and no lite topics.
use std::collections::HashMap;
use std::error::Error;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{MessageBuilder, MessageView};
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

const PATIENCE: Duration = Duration::from_secs(100);

fn client(endpoints: &str) -> ClientOption {
    let mut o = ClientOption::default();
    o.set_access_url(endpoints);
    o.set_timeout(Duration::from_secs(10));
    o.set_long_polling_timeout(Duration::from_secs(5));
    o
}

async fn producer(endpoints: &str, topic: &str) -> Outcome<Producer> {
    let mut o = ProducerOption::default();
    o.set_topics(vec![topic]);
    let checker = Box::new(|_: String, m: MessageView| match m.body() {
        b"orphan" => TransactionResolution::COMMIT,
        _ => TransactionResolution::ROLLBACK,
    });
    let mut p = Producer::new_transaction_producer(o, client(endpoints), checker)?;
    p.start().await?;
    Ok(p)
}

async fn consumer(endpoints: &str, group: &str, topic: &str) -> Outcome<SimpleConsumer> {
    let mut o = SimpleConsumerOption::default();
    o.set_consumer_group(group);
    o.set_topics(vec![topic]);
    let mut c = SimpleConsumer::new(o, client(endpoints))?;
    c.start().await?;
    Ok(c)
}

fn same<T: std::fmt::Debug + PartialEq>(got: T, want: T) -> Outcome {
    if got == want {
        return Ok(());
    }
    Err(format!("{got:?} instead of {want:?}").into())
}

fn text(m: &MessageView) -> String {
    String::from_utf8_lossy(m.body()).into_owned()
}

fn sorted(ms: &[MessageView]) -> Vec<String> {
    let mut all: Vec<String> = ms.iter().map(text).collect();
    all.sort();
    all
}

/// Returns n messages, acknowledged.
async fn take(c: &SimpleConsumer, topic: &str, filter: FilterExpression, n: usize) -> Outcome<Vec<MessageView>> {
    let (mut got, began) = (vec![], Instant::now());
    while got.len() < n {
        if began.elapsed() > PATIENCE {
            return Err(format!("{} of {n} messages came", got.len()).into());
        }
        for m in c.receive_with(topic, &filter, 32, Duration::from_secs(20)).await? {
            c.ack(&m).await?;
            got.push(m);
        }
    }
    same(got.len(), n)?;
    Ok(got)
}

fn all() -> FilterExpression {
    FilterExpression::new(FilterType::Tag, "*")
}

async fn normal(at: &str, topic: &str) -> Outcome {
    let (p, c) = (producer(at, topic).await?, consumer(at, topic, topic).await?);
    let mut sent = vec![];
    for i in 0..20 {
        let m = MessageBuilder::builder().set_topic(topic).set_body(format!("m{i}").into_bytes()).set_tag("t");
        p.send(m.set_keys(vec![format!("k{i}"), "all".into()]).set_properties(properties(i)).build()?).await?;
        sent.push(format!("m{i}"));
    }
    sent.sort();
    let got = take(&c, topic, all(), 20).await?;
    same(sorted(&got), sent)?;
    for m in &got {
        let n = text(m)[1..].to_string();
        same((m.tag(), m.keys(), m.delivery_attempt()), (Some("t"), &[format!("k{n}"), "all".into()][..], 1))?;
        same(m.properties().get("n"), Some(&n))?;
    }
    p.shutdown().await?;
    Ok(c.shutdown().await?)
}

fn properties(n: usize) -> HashMap<String, String> {
    HashMap::from([("n".to_string(), n.to_string()), ("colour".to_string(), "blue".to_string())])
}

async fn filters(at: &str, topic: &str) -> Outcome {
    let (p, tags) = (producer(at, topic).await?, consumer(at, topic, topic).await?);
    let sql = consumer(at, &format!("{topic}-sql"), topic).await?;
    for i in 0..9 {
        let m = MessageBuilder::builder().set_topic(topic).set_body(i.to_string().into_bytes());
        p.send(m.set_tag(["a", "b", "c"][i % 3]).set_properties(properties(i)).build()?).await?;
    }
    let got = take(&tags, topic, FilterExpression::new(FilterType::Tag, "a || b"), 6).await?;
    same(sorted(&got).concat(), "013467".to_string())?;
    let some = FilterExpression::new(FilterType::Sql, "n > 5 AND colour = 'blue'");
    same(sorted(&take(&sql, topic, some, 3).await?).concat(), "678".to_string())
}

async fn delayed(at: &str, topic: &str) -> Outcome {
    let (p, c) = (producer(at, topic).await?, consumer(at, topic, topic).await?);
    let seconds = || Ok::<i64, Box<dyn Error + Send + Sync>>(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() as i64);
    let due = seconds()? + 4;
    p.send(MessageBuilder::delay_message_builder(topic, b"late".to_vec(), due).build()?).await?;
    same(sorted(&take(&c, topic, all(), 1).await?), vec!["late".to_string()])?;
    same(seconds()? >= due, true)
}

async fn transaction(at: &str, topic: &str) -> Outcome {
    let c = consumer(at, topic, topic).await?;
    let dying = producer(at, topic).await?;
    for body in ["committed", "rolled back", "orphan"] {
        let m = MessageBuilder::transaction_message_builder(topic, body.as_bytes().to_vec()).build()?;
        let t = dying.send_transaction_message(m).await?;
        match body {
            "committed" => t.commit().await?,
            "rolled back" => t.rollback().await?,
            _ => {}
        }
    }
    dying.shutdown().await?;
    let _other = producer(at, topic).await?;
    same(sorted(&take(&c, topic, all(), 2).await?), vec!["committed".to_string(), "orphan".to_string()])
}

/// Messages of one group stay in order.
async fn ordered(at: &str, topic: &str) -> Outcome {
    let (p, c) = (producer(at, topic).await?, consumer(at, topic, topic).await?);
    for i in 0..10 {
        for group in ["x", "y", "z"] {
            p.send(MessageBuilder::fifo_message_builder(topic, format!("{group}{i}").into_bytes(), group).build()?).await?;
        }
    }
    let got = take(&c, topic, all(), 30).await?;
    for group in ["x", "y", "z"] {
        let order: Vec<String> = got.iter().filter(|m| m.message_group() == Some(group)).map(text).collect();
        same(order, (0..10).map(|i| format!("{group}{i}")).collect())?;
    }
    Ok(())
}

/// A message that is never acknowledged becomes a dead letter.
async fn dead(at: &str, topic: &str) -> Outcome {
    let (p, c) = (producer(at, topic).await?, consumer(at, topic, topic).await?);
    p.send(MessageBuilder::builder().set_topic(topic).set_body(b"poison".to_vec()).build()?).await?;
    let (letters, mut attempts, began) = (format!("%DLQ%{topic}"), vec![], Instant::now());
    while began.elapsed() < PATIENCE {
        let got = c.receive_with(topic, &all(), 1, Duration::from_secs(10)).await?;
        attempts.extend(got.iter().map(|m| m.delivery_attempt()));
        if let Ok(d) = consumer(at, &format!("{topic}-letters"), &letters).await {
            same(attempts, vec![1, 2])?;
            return same(sorted(&take(&d, &letters, all(), 1).await?), vec!["poison".to_string()]);
        }
    }
    Err(format!("no dead letter after the attempts {attempts:?}").into())
}

async fn step(name: String, at: String, run: String) {
    let topic = format!("{name}-{run}");
    let outcome = match name.as_str() {
        "normal" => normal(&at, &topic).await,
        "filters" => filters(&at, &topic).await,
        "delayed" => delayed(&at, &topic).await,
        "transaction" => transaction(&at, &topic).await,
        "ordered" => ordered(&at, &topic).await,
        "dead" => dead(&at, &topic).await,
        _ => Err("this client cannot do that".into()),
    };
    match outcome {
        Ok(()) => println!("ok   {name} "),
        Err(why) => println!("FAIL {name}: {}", why.to_string().replace('\n', " ")),
    }
}

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().collect();
    let at = args[1].replace(';', ",");
    let steps: Vec<_> = args[3..].iter().map(|s| tokio::spawn(step(s.clone(), at.clone(), args[2].clone()))).collect();
    for s in steps {
        s.await.unwrap();
    }
    std::process::exit(0);
}
