// The workload of gateway_clients_test.go for npm's etcd3, with its default settings.
// That file describes the lines that it prints.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3 } = require('etcd3');

const [address, leaseTTL] = process.argv.slice(2);
const client = new Etcd3({ hosts: address });
const pauseMs = 20;

/**
 * @param {string} kind
 * @param {string} detail
 */
function report(kind, detail = '') {
  console.log(Date.now(), kind, detail.replaceAll('\n', ' '));
}

/**
 * @param {string} kind
 * @param {() => PromiseLike<unknown>} call
 */
async function repeat(kind, call) {
  for (;;) {
    try {
      await call();
      report(kind);
    } catch (error) {
      report('failed', `${kind}: ${error}`);
    }
    await sleep(pauseMs);
  }
}

/** @param {string} prefix */
async function watch(prefix) {
  const watcher = await client.watch().prefix(prefix).create();
  watcher.on('put', kv => report(prefix, kv.version));
  watcher.on('error', error => report('failed', `${prefix} watch: ${error}`));
}

async function main() {
  await watch('busy');
  await watch('quiet');
  const lease = client.lease(Number(leaseTTL));
  lease.on('keepaliveSucceeded', () => report('renewed'));
  lease.on('keepaliveFailed', error => report('failed', `renewal: ${error}`));
  lease.on('lost', error => report('failed', `lease: ${error}`));
  await lease.put('leased').value('');
  await Promise.all([repeat('put', () => client.put('busy').value('')), repeat('get', () => client.get('busy'))]);
}

main();
