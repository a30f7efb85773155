/**
 * Proxy into a network namespace: runs in the namespace, listens on a Unix socket that every namespace can reach, and
 * forwards connections to an address inside. Tests use it to call a server's HTTP API without joining its network or
 * opening a path between the servers.
 *
 * Arguments: socket path, host, port.
 */
import { connect, createServer } from 'node:net'

const [path = '', host = '', port = ''] = process.argv.slice(2)

const server = createServer((outside) => {
  const within = connect(Number(port), host)
  outside.pipe(within).pipe(outside)
  outside.on('error', () => within.destroy())
  within.on('error', () => outside.destroy())
})
server.listen(path, () => process.stdout.write('open\n'))
process.stdin.on('close', () => process.exit(0)).resume()
