/**
 * A MongoDB replica set with three members. The driver discovers them, and keeps connections to each one.
 */
import { type Program, SERVER_IMAGE } from '../program.ts'

const python = (code: string) => `cd /client; python3 -c 'from connection import *; ${code}'`

/** The story's steps for MongoDB. */
export const program: Program = {
  image: SERVER_IMAGE,
  version: 'mongod --version | sed -n 1p; dpkg-query --show python3-pymongo',
  suggestions: ['client mongodb', 'mongodb mongodb'],
  members: {
    run: python(
      '[print(*sorted(m["stateStr"] for m in member(host).admin.command("replSetGetStatus")["members"])) for host in HOSTS]',
    ),
    expected: /^(PRIMARY SECONDARY SECONDARY\n?){3}$/,
  },
  queries: {
    "the client's address": {
      run: python('print(replica_set().admin.command("whatsmyuri")["you"].split(":")[0])'),
      expected: /^client-0$/,
    },
    'a write to all members': {
      run: python('print(replica_set(w=3).example.other.insert_one({}).acknowledged)'),
      expected: /^True$/,
    },
  },
  initialize: (app) => app.exec('/client/initiate'),
  async failOver(app) {
    const primary = await app.exec(python('print(replica_set().admin.command("hello")["primary"].split(".")[0])'))
    await app.without(primary, () => app.untilWritesSucceed())
  },
}
