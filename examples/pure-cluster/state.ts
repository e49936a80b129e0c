// The server's whole state, as one encrypted record in a file.
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Role, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, systemPorts } from 'leastwise/identity/node'
import { openEnvelope } from 'leastwise/raftlog'
import { fileKeyStore, nodeCipherSuite } from 'leastwise/raftlog/node'
import {
  catalogueHistory,
  decodeCatalogueEvent,
  encodeCatalogueEvent,
  type SecretCatalogueState,
  secretCatalogue,
} from 'leastwise/secrets'
import { createId, type TokenEvent } from 'leastwise/tokens'
import { saveFile } from './io.js'

export interface Member {
  readonly nodeId: string
  readonly role: Role
  readonly zone?: string | undefined
}

interface State {
  readonly clusterId: string
  readonly serverId: string
  readonly root: string
  readonly rootKey: string
  readonly tokenEvents: readonly TokenEvent[]
  /** An evicted node stays listed, because a key that repeats its join gets the same id. */
  readonly members: Readonly<Record<string, Member | 'evicted'>>
  readonly catalogue: SecretCatalogueState
}

async function found(): Promise<State> {
  const key = createNodeKey()
  return {
    clusterId: createId(systemPorts.random),
    serverId: createId(systemPorts.random),
    root: (await selfSignedRoot(key, systemPorts)).pem,
    rootKey: exportPrivateKey(key, 'pem'),
    tokenEvents: [],
    members: {},
    catalogue: secretCatalogue.initial,
  }
}

// The JSON of a catalogue has no secrets, so the record has its history.
function encode({ catalogue, ...rest }: State): Uint8Array {
  const history = Array.from(catalogueHistory(catalogue), (event) =>
    Buffer.from(encodeCatalogueEvent(event)).toString(),
  )
  return Buffer.from(JSON.stringify({ ...rest, history }))
}

function decode(bytes: Uint8Array): State {
  const { history, ...rest }: Omit<State, 'catalogue'> & { history: string[] } = JSON.parse(
    Buffer.from(bytes).toString(),
  )
  const events = history.map(decodeCatalogueEvent)
  return { ...rest, catalogue: events.reduce(secretCatalogue.evolve, secretCatalogue.initial) }
}

/** Only one process may open a directory at a time. */
export async function openState(directory: string, unlockKey: string) {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const file = join(directory, 'state')
  const keyFile = join(directory, 'keys')
  const isNew = !existsSync(file)
  if (isNew && existsSync(keyFile)) throw new Error(`${file} is missing; restore it, or delete ${keyFile} for a new CA`)
  const envelope = await openEnvelope({
    clusterId: 'pure-cluster',
    logId: 'server',
    keys: fileKeyStore(keyFile),
    unlockKey,
    create: isNew,
    suite: nodeCipherSuite,
    random: systemPorts.random,
  })
  let state = isNew ? await found() : decode(envelope.decrypt('state', readFileSync(file)))

  /** It is synchronous, so that no other request decides on the former state meanwhile. */
  function commit(change: Partial<State>): void {
    const next = { ...state, ...change }
    saveFile(file, envelope.encrypt('state', encode(next)))
    state = next
  }

  if (isNew) commit({})
  return { read: () => state, commit, close: () => envelope[Symbol.dispose]() }
}
