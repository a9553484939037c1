// The workload for npm's etcd3. others.go describes it.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3 } = require('etcd3');
const { noop } = require('cockatiel');

const hosts = process.argv.slice(2);
const record = (w, k, more, b = new Date()) => console.log(JSON.stringify({ w, k, b, e: new Date(), ...more }));
const recordError = (w, k, b) => error => record(w, k, { err: `${error}` }, b);

async function repeat(worker, what, call, pauseMs) {
  for (; ; await sleep(pauseMs)) {
    const begin = new Date();
    await call().then(() => record(worker, what, {}, begin), recordError(worker, what, begin));
  }
}

async function watch(worker, etcd, prefix) {
  const watcher = await etcd.watch().prefix(prefix).create();
  watcher.on('put', kv => record(worker, 'event', { key: `${kv.key}`, v: `${kv.value}`, rev: +kv.mod_revision }));
  watcher.on('error', recordError(worker, 'event'));
}

function startReaders() {
  const connect = () => new Etcd3({
    hosts,
    defaultCallOptions: call => (call.isStream ? {} : { deadline: Date.now() + 5000 }),
    faultHandling: process.env.BEHIND_RELAY ? { host: () => noop } : {}, // as docs/programs.md says
  });
  for (let i = 0; i < 3; i++) {
    const etcd = connect();
    repeat(`get ${i}`, 'get', () => etcd.get('/'), 300);
  }
  for (let i = 0; i < 8; i++) watch(`watch ${i}`, connect(), '/beat/');
}

async function startWriter(leaseTTL) {
  const etcd = new Etcd3({ hosts });
  await watch('busy', etcd, 'busy');
  await watch('quiet', etcd, 'quiet');
  const lease = etcd.lease(leaseTTL);
  lease.on('keepaliveSucceeded', () => record('lease', 'renewed'));
  lease.on('keepaliveFailed', recordError('lease', 'renewed'));
  lease.on('lost', recordError('lease', 'lost'));
  await lease.put('leased').value('');
  let puts = 0;
  repeat('put', 'put', () => etcd.put('busy').value(`${++puts}`), 20);
  repeat('get', 'get', () => etcd.get('busy'), 20);
}

if (process.env.WRITER_LEASE_TTL) startWriter(Number(process.env.WRITER_LEASE_TTL));
else startReaders();
process.stdin.resume().on('end', () => {
  record('client', 'closed');
  process.exit();
});
