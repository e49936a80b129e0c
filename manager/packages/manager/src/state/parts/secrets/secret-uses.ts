import { filesOf } from '@leastwise/contract/secrets/templates/template.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import type { TaskRecord } from '../tasks/task-records.ts'

/** The names of the files, templates and environment variables through which a task reads one secret. */
export interface SecretUses {
  readonly files: readonly string[]
  readonly templates: readonly string[]
  readonly variables: readonly string[]
}

export function findSecretUses(task: TaskRecord | null, secretId: string): SecretUses {
  const files = task?.secrets.flatMap((one) => (one.secretId === secretId ? one.target : [])) ?? []
  const namesIn = (all: Readonly<Record<string, Template>> = {}): readonly string[] =>
    Object.entries(all).flatMap(([name, template]) =>
      filesOf(template).some((file) => files.includes(file)) ? name : [],
    )
  return { files, templates: namesIn(task?.templates), variables: namesIn(task?.env) }
}

export function describeSecretUses(task: TaskRecord | null, secretId: string): string {
  const { files, templates, variables } = findSecretUses(task, secretId)
  return [
    `as file ${files.join(', ') || '-'}`,
    ...templates.map((name) => `in the template ${name}`),
    ...variables.map((name) => `in the variable ${name}`),
  ].join(', ')
}
