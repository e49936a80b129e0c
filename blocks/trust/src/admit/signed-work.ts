import { TrustError } from '../errors.ts'
import { isObject, textIn } from '../json/fields.ts'
import type { Target, Targets } from '../metadata.ts'
import type { Repository, Role } from '../verify/repository.ts'
import type { ExactFields } from './exact-fields.ts'
import { type ImageReference, parseImage } from './image-reference.ts'
import { POLICY_NAME, type Policy, readPolicy } from './policy.ts'
import { contentOf, readStatement, type Statement, ZONE_MEMBER } from './statement.ts'

/** An image that is signed under a name of the operators' choice. */
export interface NamedImage {
  readonly name: string
  readonly image: ImageReference
}

export interface NamedStatement {
  readonly name: string
  readonly statement: Statement
}

/**
 * Indexes of the work in a repository. They only help to find candidates: who has signed each, and whether that
 * satisfies the policy, is checked for each task.
 */
export interface SignedWork {
  /** The policy, or `null` if it is missing or cannot be read. */
  readonly policy: Policy | null
  /** The names of programs and functions, by {@link workKey}. */
  readonly byWork: ReadonlyMap<string, ReadonlySet<string>>
  /** The work that names an image, by the image's name without its tag. */
  readonly byImage: ReadonlyMap<string, ReadonlySet<NamedImage>>
  /** The signed images by their field `service`. An image without that field is listed under the name of its work. */
  readonly imagesByService: ReadonlyMap<string, ReadonlySet<NamedStatement>>
  /** The exact fields of all statements, by {@link workKey}. */
  readonly fieldsByWork: ReadonlyMap<string, ReadonlySet<ExactFields>>
  /** The statements of all roles, by the name of the work. */
  readonly byName: ReadonlyMap<string, ReadonlySet<Statement>>
  /** The work with sealed secrets, by its zone. */
  readonly sealedByZone: ReadonlyMap<string, ReadonlySet<NamedStatement>>
  /** The names of targets by their digest. */
  readonly byDigest: ReadonlyMap<string, ReadonlySet<string>>
}

/** Returns a string that identifies work by its kind, handler and command, for use as the key of a map. */
export const workKey = ({ kind, handler, command }: Pick<Statement, 'command' | 'handler' | 'kind'>): string =>
  JSON.stringify([kind, handler, command])

const known = new WeakMap<Role, SignedWork>()
const statements = new WeakMap<Target, Statement | 'malformed' | null>()

/** Returns the {@link Statement} in a target. Returns `null` if it has none, and `malformed` if it cannot be read. */
export function statementOf(target: Target): Statement | 'malformed' | null {
  let statement = statements.get(target)
  if (statement === undefined) {
    statement = readable(() => {
      const { custom } = target
      const content = contentOf(custom)
      if (content === null) return null
      const outer = isObject(custom) && custom.has(ZONE_MEMBER) ? { zone: textIn(custom, ZONE_MEMBER) } : {}
      return { ...outer, ...readStatement(content) }
    })
    statements.set(target, statement)
  }
  return statement
}

function readable<Value>(read: () => Value): Value | 'malformed' {
  try {
    return read()
  } catch (error) {
    if (error instanceof TrustError) return 'malformed'
    throw error
  }
}

/** Returns the policy in the top role's targets, or `null` if it is missing or cannot be read. */
export function policyOf({ targets }: Targets): Policy | null {
  const target = targets.get(POLICY_NAME)
  const policy = readable(() => {
    const content = target === undefined ? null : contentOf(target.custom)
    return content === null ? null : readPolicy(content)
  })
  return policy === 'malformed' ? null : policy
}

function add<Item>(index: Map<string, Set<Item>>, key: string, item: Item): void {
  index.set(key, (index.get(key) ?? new Set<Item>()).add(item))
}

/** Returns the indexes of a repository's signed work. They are built once for each repository, and then cached. */
export function signedWorkOf({ targets: top }: Repository): SignedWork {
  const before = known.get(top)
  if (before !== undefined) return before
  const work = {
    policy: policyOf(top.metadata),
    byWork: new Map<string, Set<string>>(),
    byImage: new Map<string, Set<NamedImage>>(),
    imagesByService: new Map<string, Set<NamedStatement>>(),
    byName: new Map<string, Set<Statement>>(),
    sealedByZone: new Map<string, Set<NamedStatement>>(),
    byDigest: new Map<string, Set<string>>(),
    fieldsByWork: new Map<string, Set<ExactFields>>(),
  }
  const roles = new Set([top])
  for (const { name: role, metadata, delegated } of roles) {
    for (const [name, target] of metadata.targets) {
      if (role === top.name && name === POLICY_NAME) continue
      add(work.byDigest, target.sha256, name)
      const statement = statementOf(target)
      if (statement === null || statement === 'malformed') continue
      add(work.byName, name, statement)
      if (statement.exact?.sealed !== undefined) add(work.sealedByZone, statement.zone ?? '', { name, statement })
      if (statement.kind !== 'image') add(work.byWork, workKey(statement), name)
      else add(work.imagesByService, statement.exact?.service ?? name, { name, statement })
      // With a digest, a missing tag is not read as `latest`.
      const image = statement.image === undefined ? null : parseImage(`${statement.image}@sha256:${target.sha256}`)
      if (image !== null) add(work.byImage, image.name, { name, image })
      if (statement.exact !== undefined) add(work.fieldsByWork, workKey(statement), statement.exact)
    }
    for (const { role: next } of delegated) if (typeof next !== 'string') roles.add(next)
  }
  known.set(top, work)
  return work
}
