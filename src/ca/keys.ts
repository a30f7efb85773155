/**
 * Generates the private keys of CAs, off the main thread.
 */
import { generateKeyPair, type KeyObject } from 'node:crypto'
import type { PrivateKeySpec } from './configuration.ts'

const CURVES: Readonly<Record<number, string>> = { 224: 'secp224r1', 256: 'P-256', 384: 'P-384', 521: 'P-521' }

export function generatePrivateKey({ type, bits }: PrivateKeySpec): Promise<KeyObject> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, _publicKey: KeyObject, privateKey: KeyObject) =>
      error ? reject(error) : resolve(privateKey)
    if (type === 'rsa') generateKeyPair('rsa', { modulusLength: bits }, done)
    else generateKeyPair('ec', { namedCurve: CURVES[bits] ?? 'P-256' }, done)
  })
}
