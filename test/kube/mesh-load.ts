/**
 * A load generator that runs in a pod. It requests a URL repeatedly for some seconds, on a new connection each time,
 * and prints the result counts. It stops early if a file is named, and that file appears.
 */
import { existsSync } from 'node:fs'
import { get } from 'node:http'

const [url = '', seconds = '', stopFile = ''] = process.argv.slice(2)
const PAUSE_MS = 20
const TIMEOUT_MS = 5_000

const call = (): Promise<string> =>
  new Promise((resolve) => {
    const request = get(url, { agent: false, timeout: TIMEOUT_MS }, (response) => {
      let text = ''
      response.on('data', (chunk) => {
        text += chunk
      })
      response.on('end', () =>
        resolve(response.statusCode === 200 ? text.trim() : `failed: ${response.statusCode} ${text}`),
      )
      response.on('error', (error) => resolve(`failed: ${error.message}`))
    })
    request.on('timeout', () => request.destroy(new Error('no answer')))
    request.on('error', (error) => resolve(`failed: ${error.message}`))
  })

const counts = new Map<string, number>()
for (const endMs = Date.now() + Number(seconds) * 1_000; Date.now() < endMs && !existsSync(stopFile);) {
  const end = await call()
  counts.set(end, (counts.get(end) ?? 0) + 1)
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
}
process.stdout.write(JSON.stringify(Object.fromEntries(counts)))
