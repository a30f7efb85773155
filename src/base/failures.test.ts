/**
 * Uncaught errors, each in its own thread: which errors the thread survives, and which terminate it.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'

/**
 * Runs code in a thread after surviveUncaughtErrors().
 * @returns the reported errors, and the error that terminated the thread, if any
 */
function told(code: string, holdsData: boolean): Promise<{ readonly told: readonly string[]; readonly end: string }> {
  const module = JSON.stringify(new URL('./failures.ts', import.meta.url).href)
  const text = `
    const { parentPort } = require('node:worker_threads')
    import(${module}).then(({ surviveUncaughtErrors }) => {
      surviveUncaughtErrors((what, thrown) => parentPort.postMessage(thrown.code ?? thrown.message), { holdsData: ${holdsData} })
      parentPort.once('message', () => {})
      setImmediate(() => { ${code} })
    })`
  return new Promise((resolve) => {
    const worker = new Worker(text, { eval: true })
    const messages: string[] = []
    const end = (reason: string) => {
      resolve({ told: messages, end: reason })
      void worker.terminate()
    }
    worker.on('message', (message: string) => {
      messages.push(message)
      end('')
    })
    worker.on('error', (error: Error) => end(error.message))
  })
}

test('a thread survives unhandled connection errors and invalid network arguments', async () => {
  // The error of a connection to a name with two addresses.
  const refusedTwice = `
    const refused = Object.assign(new Error('refused'), { code: 'ECONNREFUSED', syscall: 'connect' })
    throw Object.assign(new AggregateError([refused, refused]), { code: refused.code })`
  const cases = [
    ["require('node:net').connect('/no/such/socket')", 'ENOENT'],
    [refusedTwice, 'ECONNREFUSED'],
    ["require('node:net').connect(65536, '127.0.0.1')", 'ERR_SOCKET_BAD_PORT'],
    ["require('node:dgram').createSocket('udp4').send('', 0, '127.0.0.1')", 'ERR_SOCKET_BAD_PORT'],
    ["new (require('node:http').OutgoingMessage)().setHeader('a', '\\n')", 'ERR_INVALID_CHAR'],
    ["(async () => { new URL('http://a b') })()", 'ERR_INVALID_URL'],
  ] as const
  for (const [code, wanted] of cases) assert.deepEqual(await told(code, true), { told: [wanted], end: '' })
})

test('any other error terminates a thread that holds data, and no error terminates a stateless thread', async () => {
  const broken = "throw new TypeError('half changed')"
  assert.deepEqual(await told(broken, true), { told: [], end: 'half changed' })
  assert.deepEqual(await told(broken, false), { told: ['half changed'], end: '' })
})

test('a process that holds data crashes normally on any other error: status 1, the error on stderr, and the exit event', async () => {
  const module = JSON.stringify(new URL('./failures.ts', import.meta.url).href)
  const code = `
    import(${module}).then(({ surviveUncaughtErrors }) => {
      surviveUncaughtErrors(() => {}, { holdsData: true })
      process.on('exit', () => console.log('programs are ended'))
      setImmediate(() => { throw new TypeError('half changed') })
    })`
  const ended = await new Promise<{ status: unknown; stdout: string; stderr: string }>((resolve) => {
    execFile(process.execPath, ['-e', code], (error, stdout, stderr) =>
      resolve({ status: error?.code, stdout, stderr }),
    )
  })
  assert.equal(ended.status, 1)
  assert.equal(ended.stdout, 'programs are ended\n')
  assert.match(ended.stderr, /TypeError: half changed/)
})
