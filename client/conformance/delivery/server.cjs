// A server behind `npm start`. It answers with its variables, and needs some time to stop.
const fs = require('node:fs');

const server = require('node:http').createServer((_, response) => response.end(JSON.stringify(process.env)));
server.listen(Number(process.env.PORT), '127.0.0.1');
process.stdin.on('data', (line) => fs.appendFileSync('events', `input ${line}`));

for (const signal of ['SIGTERM', 'SIGINT']) {
  process.on(signal, () => {
    fs.appendFileSync('events', `${signal}\n`);
    setTimeout(() => {
      fs.appendFileSync('events', 'saved\n');
      process.exit(0);
    }, 300);
  });
}
