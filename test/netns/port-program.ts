/**
 * Test client and server that runs inside a namespace.
 *
 * - `serve TEXT PORT…` replies to every connection and datagram with the text and the port.
 * - `ask tcp|udp HOST PORT USER` connects as that user and prints the reply.
 * - `hold PORT` accepts connections and stays silent until it reads a line on standard input.
 * - `wait HOST PORT` prints "connected", then everything that it receives.
 */
import { createSocket } from 'node:dgram'
import { connect, createServer } from 'node:net'

const [what = '', ...words] = process.argv.slice(2)
if (what === 'serve') {
  const [text = '', ...ports] = words
  for (const port of ports.map(Number)) {
    const answer = `${text}:${port}`
    createServer((socket) => socket.on('error', () => {}).end(answer)).listen(port, '::')
    const socket = createSocket('udp4').bind(port, '0.0.0.0')
    socket.on('message', (_, { port: to, address }) => socket.send(answer, to, address))
  }
} else if (what === 'hold') {
  const server = createServer((socket) => {
    socket.on('error', () => {})
    process.stdin.once('data', () => socket.write('at last'))
  })
  server.listen(Number(words[0]), '0.0.0.0', () => process.stdout.write('holding'))
} else if (what === 'wait') {
  const [host = '', port = ''] = words
  const socket = connect(Number(port), host, () => process.stdout.write('connected'))
  socket.pipe(process.stdout)
} else {
  const [protocol = '', host = '', port = '', user = ''] = words
  process.setuid?.(Number(user))
  if (protocol === 'tcp') connect(Number(port), host).pipe(process.stdout)
  else {
    const socket = createSocket('udp4')
    socket.on('message', (answer) => {
      process.stdout.write(answer)
      socket.close()
    })
    socket.send('who are you?', Number(port), host)
  }
}
