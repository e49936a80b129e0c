// Finds the scope of an audit: the source files whose code the blocks and the pure functions reach.
// docs/contributing/audit.md has its table.
//
//   node tools/mutation/audit-scope.mjs   lists the files of each unit
import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { inPackages } from '../packages.mjs'
import { sourceAt } from './pins-checks.mjs'

/** The blocks and the pure functions of the five jobs, and the check of signed work, by what they are imported from. */
const CALLS = {
  '@leastwise/storage/move/run-move.ts': 'runMove',
  'leastwise/identity': `selfSignedRoot, openAuthority, issueCertificate, createCsr, parseCsr, verifyCsr, renewalDelay,
    verifyPeer, allowRoles, parseCertificate, parseClusterId, parseNodeId, parseZone, issueHostCertificate,
    clusterRegistry, clusterNodes, issueRoot, issueNodeCertificate, issueServiceCertificate, issueEvictionList, issueCrl,
    verifyEvictionList, verifyService`,
  'leastwise/identity/node': `openCa, openIdentity, openService, memoryStore, mongoStore, mysqlStore, postgresStore,
    redisStore, sqliteStore, createNodeKey, exportPrivateKey, openSigner, systemDigest, systemRandom, systemVerifier`,
  'leastwise/raftlog': 'openEnvelope',
  'leastwise/raftlog/node': 'openJournal, openRaftStorage, encodeEvent, decodeEvent, fileKeyStore, nodeCipherSuite',
  'leastwise/secrets': `secretCatalogue, assignmentsOf, completeSet, createHold, planDelivery, deliver, withdraw,
    memoryMount, encodeAssignmentSet, decodeAssignmentSet, encodeCatalogueEvent, decodeCatalogueEvent`,
  'leastwise/secrets/node': 'openSecrets, receiveSecrets, placeSecrets',
  'leastwise/tokens': 'tokenRegistry, mintJoinToken, redeemJoinToken, parseJoinToken, verifyTrustBundle, createId',
  'leastwise/tokens/node': 'openJoinTokens, generateUnlockKey',
  'leastwise/trust/node': 'openWorkCheck',
}

/** The units, with patterns for paths that begin with the name of a package. The last match counts. */
export const UNITS = {
  'X.509': /^identity\//,
  'join, renewal, mTLS':
    /^((machine|mtls|protocol|server\/src\/links|identity\/src\/node|membership\/src\/renewal)\/|identity\/.*renewal)/,
  'CA, revocation, root rotation':
    /^(identity\/src\/(cluster|eviction)|server\/src\/(ca\/|open-ca)|external\/src\/ca\/cross-sign|membership\/src\/(?!renewal))/,
  'join tokens': /^(tokens\/|server\/src\/(tokens\/|open-join-tokens))/,
  'secret delivery': /^(secrets\/|worker\/|server\/src\/(secrets\/|open-secrets))/,
  'encrypted state, codecs': /^(base|storage)\//,
  'Raft log, journal': /^(raftlog|log)\//,
  'optional: task isolation': /^(secrets|worker)\/.*(processes\/|isolation)(?!process-watch|\/exposed-files)/,
  'optional: external CA': /^external\/src\/ca\/(?!cross-sign)/,
  'optional: database adapters': /^storage\/src\/stores\/(?!store\.ts|poll-interval)/,
  'optional: signed work': /^trust\/|^base\/src\/encoding\/strict-json\.ts/,
}

function unitOf(file) {
  const unit = Object.keys(UNITS).findLast((name) => UNITS[name].test(file))
  if (unit === undefined)
    throw new Error(`the calls reach ${file}, which is in no unit of tools/mutation/audit-scope.mjs`)
  return unit
}

/** Gives each file its unit. A unit without files has a pattern that a move has made wrong. */
export function assignUnits(files) {
  const scope = new Map(files.map((file) => [file, unitOf(file)]))
  const emptyUnit = Object.keys(UNITS).find((unit) => filesOf(scope, unit).length === 0)
  if (emptyUnit !== undefined)
    throw new Error(`the unit "${emptyUnit}" has no files; correct its pattern in tools/mutation/audit-scope.mjs`)
  return scope
}

/** The unit of each file of the scope. A file belongs to it if a bundle of the calls keeps any of its code. */
export async function findScope() {
  const program = Object.entries(CALLS)
    .map(([specifier, calls]) => `export { ${calls} } from '${specifier}'`)
    .join('\n')
  const forProgram = (result) => (id) => (id === 'blocks' ? result : null)
  const bundler = await rolldown({
    input: 'blocks',
    cwd: join(import.meta.dirname, '../..'),
    plugins: [{ name: 'program', resolveId: forProgram('blocks'), load: forProgram(program) }],
    external: /^(?![./]|blocks$|@?leastwise\/)/,
    resolve: { conditionNames: ['@leastwise/source'] },
    treeshake: { moduleSideEffects: false },
    // A file that has only constants would leave no code behind.
    optimization: { inlineConst: false },
    tsconfig: false,
    // An import that is not found would shrink the scope silently.
    onLog: (_, log, handle) => log.code === 'UNRESOLVED_IMPORT' && handle('error', log),
  })
  const { output } = await bundler.generate({}).finally(() => bundler.close())
  const files = output
    .flatMap(({ modules }) => Object.entries(modules))
    .filter(([, { renderedLength }]) => renderedLength > 0)
    .flatMap(([path]) => sourceAt(path) ?? [])
  return assignUnits(files.sort())
}

export const filesOf = (scope, unit) => [...scope.keys()].filter((file) => scope.get(file) === unit)

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === import.meta.filename) {
  const scope = await findScope()
  for (const unit of Object.keys(UNITS)) console.log([unit, ...filesOf(scope, unit).map(inPackages)].join('\n  '))
}
