// An application like the one in Go, but it only watches and reads.
const { Etcd3 } = require('etcd3');
const { noop } = require('cockatiel');

const hosts = process.argv.slice(2);
const record = (w, k, more, b = new Date()) => console.log(JSON.stringify({ w, k, b, e: new Date(), ...more }));
const connect = () => new Etcd3({
  hosts,
  defaultCallOptions: call => (call.isStream ? {} : { deadline: Date.now() + 5000 }),
  faultHandling: process.env.BEHIND_RELAY ? { host: () => noop } : {}, // as the gateway's guide says
});

async function get(i) {
  for (const etcd = connect(); ; await new Promise(done => setTimeout(done, 300))) {
    const begin = new Date();
    await etcd.get('/').then(() => record(`get ${i}`, 'get', {}, begin), e => record(`get ${i}`, 'get', { err: `${e}` }, begin));
  }
}

async function watch(i) {
  const watcher = await connect().watch().prefix('/beat/').create();
  watcher.on('put', kv => record(`watch ${i}`, 'event', { key: `${kv.key}`, v: `${kv.value}`, rev: +kv.mod_revision }));
}

for (let i = 0; i < 3; i++) get(i);
for (let i = 0; i < 8; i++) watch(i); // clients choose a member by chance: some watch is at the one that is lost
process.stdin.resume().on('end', () => {
  record('client', 'closed');
  process.exit();
});
