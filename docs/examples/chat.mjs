// A chat server whose rooms exist only in its memory, and its client. docs/guides/web-applications.md explains how to run them.
//   node chat.mjs server PORT   serves rooms at ws://127.0.0.1:PORT/?room=NAME (needs the package ws)
//   node chat.mjs client URL    sends each line that you type, and prints the messages of the room
import { createInterface } from 'node:readline';

async function serve(port) {
  const { WebSocketServer } = await import('ws');
  // Browsers let the pages of any site open a WebSocket, so the server must check the origin.
  const verifyClient = ({ origin, req }) => !origin || URL.parse(origin)?.host === req.headers.host;
  const server = new WebSocketServer({ host: '127.0.0.1', port, verifyClient });
  const rooms = new Map();
  server.on('listening', () => console.log(`listening on ${server.address().port}`));
  server.on('connection', (socket, request) => {
    const name = new URL(request.url, 'http://localhost').searchParams.get('room');
    const members = rooms.get(name) ?? new Set();
    rooms.set(name, members.add(socket));
    socket.send(`joined ${name} at ${request.headers['proxy-beroute'] ?? 'this server'}`);
    socket.on('message', (text) => {
      for (const member of members) member.send(String(text));
    });
    socket.on('error', (error) => console.error(error.message));
    socket.on('close', () => {
      members.delete(socket);
      if (members.size === 0) rooms.delete(name);
    });
  });
}

function join(url) {
  let socket;
  const unsent = [];
  const flush = () => {
    while (socket.readyState === WebSocket.OPEN && unsent.length > 0) socket.send(unsent.shift());
  };
  const connect = () => {
    socket = new WebSocket(url);
    socket.onopen = flush;
    socket.onmessage = ({ data }) => console.log(data);
    socket.onclose = ({ code }) => {
      // Code 1012 means that the room has moved. The random delay keeps clients from all returning at once.
      console.log(`closed with ${code}, reconnecting`);
      setTimeout(connect, 100 + Math.random() * 400);
    };
  };
  connect();
  createInterface({ input: process.stdin })
    .on('line', (line) => {
      unsent.push(line);
      flush();
    })
    .on('close', () => process.exit());
}

const [role, argument] = process.argv.slice(2);
if (role === 'server' && argument !== undefined) await serve(Number(argument));
else if (role === 'client' && argument !== undefined) join(argument);
else {
  console.error('usage: node chat.mjs server PORT | client URL');
  process.exitCode = 2;
}
