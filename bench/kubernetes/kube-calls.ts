/**
 * Runs in a pod and calls a URL repeatedly, each time on a new connection. Prints a timestamp and the outcome whenever
 * the outcome changes.
 */
import { get } from 'node:http'

const [url = ''] = process.argv.slice(2)
const PAUSE_MS = 5
const TIMEOUT_MS = 2_000

const call = (): Promise<string> =>
  new Promise((resolve) => {
    const request = get(url, { agent: false, timeout: TIMEOUT_MS }, (response) => {
      response.resume()
      response.on('end', () => resolve(response.statusCode === 200 ? 'answered' : 'refused'))
      response.on('error', () => resolve('refused'))
    })
    request.on('timeout', () => request.destroy())
    request.on('error', () => resolve('refused'))
  })

for (let last = ''; ;) {
  const end = await call()
  if (end !== last) process.stdout.write(`${Date.now()} ${end}\n`)
  last = end
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
}
