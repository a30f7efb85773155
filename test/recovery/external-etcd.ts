/**
 * A real etcd for the servers of a history. It runs in real time, so the fast clock waits for its responses.
 */
import assert from 'node:assert/strict'
import { Client } from '@grpc/grpc-js'
import { systemClock } from '#base'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { outsideWork } from './fast-time.ts'

export interface ExternalEtcd {
  readonly endpoints: readonly string[]
  /** Deletes a datacenter's data. */
  erase(datacenter: string): Promise<void>
  stop(): Promise<void>
}

export async function startExternalEtcd(): Promise<ExternalEtcd> {
  const cluster = await EtcdCluster.start(1, { args: ['--unsafe-no-fsync'] })
  const { endpoints } = cluster
  const { makeUnaryRequest } = Client.prototype
  Client.prototype.makeUnaryRequest = new Proxy(makeUnaryRequest, {
    apply(send, client, args) {
      const [options, callback] = args.slice(-2)
      const respond = (...result: unknown[]) => {
        outsideWork.delete(args)
        callback(...result)
      }
      outsideWork.add(args)
      const deadline = Number(options.deadline) - systemClock.wallMs() + Date.now()
      return Reflect.apply(send, client, [...args.slice(0, -2), { ...options, deadline }, respond])
    },
  })
  const erase = async (datacenter: string) => {
    const body = JSON.stringify({ key: btoa(`hanse/${datacenter}/`), range_end: btoa(`hanse/${datacenter}0`) })
    const response = await fetch(`${endpoints[0]}/v3/kv/deleterange`, { method: 'POST', body })
    assert.equal(response.status, 200, await response.text())
  }
  await eventually('etcd accepts writes', () => erase('dc1'))
  return {
    endpoints,
    erase,
    stop: () => cluster.stop().finally(() => Object.assign(Client.prototype, { makeUnaryRequest })),
  }
}
