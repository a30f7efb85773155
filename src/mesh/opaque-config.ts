/**
 * Helpers for opaque, user-supplied configuration maps: conversion to plain JSON values and key normalization.
 */
import type { MsgpackValue } from '#codec'

/** Converts msgpack values to JSON values: large integers become numbers, and bytes become base64. */
export function msgpackToJsonObject(config: Readonly<Record<string, MsgpackValue>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(config).map(([key, value]) => [key, plain(value)]))
}

function plain(value: MsgpackValue): unknown {
  if (typeof value === 'bigint') return Number(value)
  if (value === null || typeof value !== 'object') return value
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  return isList(value) ? value.map(plain) : msgpackToJsonObject(value)
}

const isList = (value: object): value is readonly MsgpackValue[] => Array.isArray(value)

/**
 * Normalizes an object's keys to lower case without underscores, so that `MaxConnections` and `max_connections` are the
 * same key.
 */
export function withNormalizedKeys(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return {}
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => [key.replaceAll('_', '').toLowerCase(), each as unknown]),
  )
}
