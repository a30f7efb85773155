/**
 * A RabbitMQ cluster with a quorum queue. Nodes find each other through epmd, and keep Erlang distribution connections.
 */
import assert from 'node:assert/strict'
import type { Application } from '../application.ts'
import { type Program, SERVER_IMAGE } from '../program.ts'

const list = (app: Application, what: string) => app.exec(`rabbitmqctl --silent list_${what}`, 'rabbitmq-0')
const podsIn = (text: string): string => (text.match(/rabbitmq-\d/g) ?? []).join('\n')

/** The story's steps for RabbitMQ. */
export const program: Program = {
  image: SERVER_IMAGE,
  version: 'dpkg-query --show rabbitmq-server python3-pika',
  suggestions: ['client rabbitmq', 'rabbitmq rabbitmq'],
  members: {
    run: async (app) => podsIn(await list(app, 'queues online')),
    expected: /^rabbitmq-0\nrabbitmq-1\nrabbitmq-2$/,
  },
  queries: {
    "the client's address": { run: (app) => list(app, 'connections peer_host | sort -u'), expected: /^client-0$/ },
    'a user that may log in only from loopback': {
      run: '(AMQP_USER=guest /client/read 2>&1 || true) | grep -o ACCESS_REFUSED | sort -u',
      expected: /^ACCESS_REFUSED$/,
    },
  },
  async initialize(app) {
    // A quorum queue gets its members when it is declared.
    await app.exec(
      `rabbitmqctl await_online_nodes 3; rabbitmqctl add_user guest example || rabbitmqctl authenticate_user guest example
      rabbitmqctl set_permissions guest '.*' '.*' '.*'`,
      'rabbitmq-0',
    )
    await app.exec('/client/declare')
  },
  async failOver(app) {
    const leader = podsIn(await list(app, 'queues leader'))
    assert.match(leader, /^rabbitmq-\d$/)
    await app.without(leader, () => app.untilWritesSucceed())
  },
}
