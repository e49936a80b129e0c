// A host on the blocks with gRPC, PostgreSQL and a journal of `secretCatalogue`. Tests run it as processes, and kill them.
import { buildProgram, filesOf } from './build-program.ts'

export const EXAMPLE_FILES: ReadonlyMap<string, string> = filesOf('test/scenario/whole-orchestrator')

/** Compiles the host, and returns its folder. The caller removes that folder. */
export const buildExample = (): string => buildProgram(EXAMPLE_FILES)
