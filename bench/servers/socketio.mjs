/** One Socket.IO server with its default in-memory adapter. */

import { createServer } from 'node:http';
import { Server } from 'socket.io';

const http = createServer();
const io = new Server(http, {
  transports: ['websocket'],
  perMessageDeflate: false,
  pingInterval: 60000,
});
io.on('connection', (socket) => {
  socket.on('s', async (channel) => {
    await socket.join(channel);
    socket.emit('ok');
  });
  socket.on('p', (channel, payload) => io.to(channel).emit('m', payload));
});
http.listen(0, '127.0.0.1', () => process.send({ port: http.address().port }));
process.on('disconnect', () => process.exit());
