/**
 * Holds a TCP connection to the host in the arguments, and prints each response and then `closed`. Runs in a pod.
 */
import { connect } from 'node:net'

const socket = connect(80, process.argv[2] ?? '', () => socket.write('hello\n'))
socket.on('data', (data) => process.stdout.write(data))
socket.on('error', () => {}).on('close', () => process.stdout.write('closed\n'))
