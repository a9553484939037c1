// gateway_clients_test.go puts the code of docs/programs.md in front of this file, which defines "client".
// It prints the records that e2e/load/others.go describes, until its standard input ends.

const { setTimeout: sleep } = require('node:timers/promises');

async function repeat(worker, call) {
  for (; ; await sleep(10)) {
    const begin = new Date();
    const err = await call().then(() => undefined, String);
    console.log(JSON.stringify({ w: worker, k: worker, b: begin, e: new Date(), err }));
  }
}

// Three failures in a row open the default circuit breaker, so it takes several writers to show its effect.
for (let i = 0; i < 4; i++) repeat('put', () => client.put(`key ${i}`).value(''));
repeat('get', () => client.get('key 0'));
process.stdin.resume().on('end', () => process.exit());
