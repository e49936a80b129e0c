export { POSTGRES_SCHEMA } from '../storage/postgres/schema.ts'
