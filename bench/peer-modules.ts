import { createRequire } from 'node:module'
import { resolve } from 'node:path'

/** Installs the libraries of the comparisons. They are no dependency of anything. */
export const INSTALL_PEERS = 'npm install --prefix bench/peers --ignore-scripts=false'

const requirePeer = createRequire(resolve(import.meta.dirname, '../peers/package.json'))

/** Returns the module; null if it was not installed, or not for this machine. */
export function loadPeer(name: string): unknown {
  try {
    return requirePeer(name)
  } catch {
    return null
  }
}
