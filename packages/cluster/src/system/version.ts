import { existsSync, readFileSync } from 'node:fs'

/** Returns the version in the nearest `package.json` above this file. */
export function versionHere(): string {
  let manifest = new URL('package.json', import.meta.url)
  while (!existsSync(manifest) && manifest.pathname !== '/package.json') manifest = new URL('../package.json', manifest)
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { readonly version: string }).version
}
