import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGES } from './packages.ts'
import { isCallable, isObject } from './values.ts'

type Exports = Record<string, { readonly '@leastwise/source'?: string }>

const ROOT = join(import.meta.dirname, '../../..')

/** Reads the entry points from `package.json`, so that a new one cannot be forgotten. */
async function exportsOf(name: string): Promise<[string, unknown][]> {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { exports: Exports }
  const found: [string, unknown][] = []
  for (const [point, { '@leastwise/source': source }] of Object.entries(exports))
    if (source !== undefined && point.split('/')[1] === name)
      found.push(...Object.entries((await import(join(ROOT, source))) as object))
  return found
}

/** Returns each exported function and class, and each method of an exported object. Only the SDK creates its errors. */
export async function exportedCalls(): Promise<Map<unknown, string>> {
  const calls = new Map<unknown, string>()
  for (const name of Object.keys(PACKAGES))
    for (const [key, value] of await exportsOf(name)) {
      if (isCallable(value) && !(value.prototype instanceof Error)) calls.set(value, `${name}.${key}`)
      for (const [field, member] of isObject(value) ? Object.entries(value) : [])
        if (isCallable(member)) calls.set(member, `${name}.${key}.${field}`)
    }
  return calls
}
