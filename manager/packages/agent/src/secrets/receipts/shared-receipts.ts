import type { GrantAccess } from '../granted/granted-files.ts'
import type { SecretReporter } from './secret-reports.ts'

/** One program that has secrets in files. The versions are by the node's id of the secret. */
interface Program {
  readonly names: ReadonlySet<string>
  readonly taken: Map<string, number>
  readonly fixed: Map<string, number>
}

/** Adds a program until the signal aborts, and returns the reporter for that program. */
export type AddProgram = (names: Iterable<string>, until: AbortSignal) => SecretReporter

/**
 * Combines the reports of several programs that share one node. The node uses a version once each program with that
 * secret uses it. So a rotation waits for the slowest program, and not for one that has ended.
 */
export function shareReceipts({ find, received, reporter }: GrantAccess): AddProgram {
  const programs = new Set<Program>()
  const known = new Set<string>()

  const report = (name: string): void => {
    const found = find(name)
    const version = found?.secret.values.get(found.id)?.version
    if (found === null || version === undefined) return
    const { id, secret } = found
    const users = [...programs].filter(({ names }) => names.has(name))
    const inVariables = users.flatMap(({ fixed }) => fixed.get(id) ?? [])
    reporter.fixed(id, new Map(inVariables.length === 0 ? [] : [[id, Math.min(...inVariables)]]))
    reporter.wiped(secret.id, new Map([...secret.values].map(([own, held]) => [own, held.version])))
    if (users.every(({ taken }) => taken.get(id) === version)) reporter.taken(id, new Map([[id, version]]))
  }
  const reportAll = (): void => known.forEach(report)
  received.listen(reportAll)

  return (given, until) => {
    const names = new Set([...given].map((name) => name.toLowerCase()))
    const program: Program = { names, taken: new Map(), fixed: new Map() }
    for (const name of names) known.add(name)
    programs.add(program)
    until.addEventListener('abort', () => {
      programs.delete(program)
      reportAll()
    })
    const recordIn =
      (record: Map<string, number>): SecretReporter['taken'] =>
      (_, versions) => {
        for (const [id, version] of versions) record.set(id, version)
        names.forEach(report)
      }
    return { ...reporter, taken: recordIn(program.taken), fixed: recordIn(program.fixed) }
  }
}
