// The entry point imports `@peculiar/x509` only here, because the polyfill `reflect-metadata` must be loaded first.
import 'reflect-metadata'

export { Pkcs10CertificateRequest, X509Certificate, X509Crl } from '@peculiar/x509'
