/** The driver of Node's etcd3; `drivers.py` describes its commands. Its argument is the folder with the package. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';

// grpc-js sends the host as the server name, which Node rejects for an IP address. The certificate is still checked against it.
const { connect } = tls;
tls.connect = ({ servername, ...options }, ...rest) => connect({ ...options, host: servername }, ...rest);

const { Etcd3 } = createRequire(`${process.argv[2]}/`)('etcd3');
const client = new Etcd3({
  hosts: process.env.DRIVER_ENDPOINTS.split(','),
  credentials: { rootCertificate: readFileSync(process.env.DRIVER_CA) },
  auth: { username: process.env.DRIVER_USER, password: process.env.DRIVER_PASSWORD },
  defaultCallOptions: (context) => (context.isStream ? {} : { deadline: Date.now() + 10_000 }),
});

async function tour({ key }) {
  await client.put(key).value('1');
  const read = await client.get(key).string();

  const watcher = await client.watch().key(key).create();
  const event = once(watcher, 'put');
  const swap = () => client.if(key, 'Value', '==', '1').then(client.put(key).value('2')).commit();
  const swapped = [(await swap()).succeeded, (await swap()).succeeded];
  const watched = (await event)[0].value.toString();
  await watcher.cancel();

  const lease = client.lease(60, { autoKeepAlive: false });
  const exists = () => client.get(`${key}/leased`).exists();
  await lease.put(`${key}/leased`).value('1');
  const renewed = Number((await lease.keepaliveOnce()).TTL);
  const leased = [await exists()];
  await lease.revoke();
  leased.push(await exists());
  return { read, swapped, watched, renewed, leased };
}

async function load({ calls: [call], total = 0, at_once: atOnce = 0, rate = 0, seconds = 0 }) {
  const answer = { succeeded: 0, failed: 0, failure: null, delays: [] };
  const began = performance.now();
  const elapsed = () => (performance.now() - began) / 1000;

  async function callOnce() {
    try {
      await (call.command === 'kv_get' ? client.get(call.key).buffer() : client.put(call.key).value(call.value));
      answer.succeeded += 1;
    } catch (error) {
      answer.failed += 1;
      answer.failure ??= String(error);
    }
  }

  async function loop() {
    while (elapsed() < seconds) await callOnce();
  }

  const running = [...Array.from({ length: total }, callOnce), ...Array.from({ length: atOnce }, loop)];
  for (let number = 0; number < Math.round(rate * seconds); number += 1) {
    const due = number / rate;
    if (due > elapsed()) await sleep((due - elapsed()) * 1000);
    running.push(callOnce().then(() => (answer.delays[number] = elapsed() - due)));
  }

  await Promise.all(running);
  return { ...answer, seconds: elapsed() };
}

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  const answer = await (command.command === 'tour' ? tour : load)(command);
  console.log(JSON.stringify({ ...answer, n: command.n }));
}
client.close();
