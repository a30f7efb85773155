/**
 * nginx as a reverse proxy with a backup server. By default, it uses the backup after a failed connection, but not
 * after a response with status 503.
 */
import assert from 'node:assert/strict'
import { type Program, SERVER_IMAGE } from '../program.ts'

const get = (path: string) => `curl --silent --show-error --max-time 10 http://nginx${path}`

/** The story's steps for nginx. */
export const program: Program = {
  image: SERVER_IMAGE,
  version: 'nginx -v 2>&1',
  suggestions: ['client nginx', 'nginx primary', 'nginx backup'],
  members: { run: `${get('/name')}; ${get('/backup/name')}`, expected: /^backup-0\nprimary-0$/ },
  queries: {
    'the addresses of the proxy and the client': { run: get('/caller'), expected: /^nginx-0 for client-0$/ },
    'a first server without pods': { run: get('/down/name'), expected: /^backup-0$/ },
  },
  failOver: (app) =>
    app.without('primary-0', async () => {
      await app.untilWritesSucceed()
      assert.equal(await app.exec(get('/name')), 'backup-0')
    }),
}
