/** A stand-in for a speech service, which returns each frame of a stream. Its argument is the port. */
import { WebSocketServer } from 'ws';

const server = new WebSocketServer({ host: '127.0.0.1', port: Number(process.argv[2]) });
server.on('listening', () => console.log('ready'));
server.on('connection', (socket) => {
  socket.on('message', (message: Buffer) => {
    if (message.includes('"event":"media"')) socket.send(message, { binary: false });
  });
});
