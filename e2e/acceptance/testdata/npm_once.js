// gateway_clients_test.go puts the code of docs/programs.md in front of this file, which defines "client".
// Each key under "once/" gets one call, which npm's etcd3 resends by itself if it fails.
// It prints the records that e2e/load/others.go describes, until its standard input ends.

async function write(writer) {
  for (let n = 0; ; n++) {
    const begin = new Date();
    const err = await client.put(`once/${writer}/${n}`).value('').then(() => undefined, String);
    console.log(JSON.stringify({ w: 'put', k: 'put', b: begin, e: new Date(), err }));
  }
}

for (let writer = 0; writer < 32; writer++) write(writer);
process.stdin.resume().on('end', () => process.exit());
