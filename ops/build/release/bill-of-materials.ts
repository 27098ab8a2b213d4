// Describes the components of a release: as CycloneDX for scanners, and as one text of licences.
// Neither has a time or a serial number, so that a build can be repeated.

export type Library = { readonly name: string; readonly version: string }

export type Component = Library & {
  /** Its package URL, by which scanners look up vulnerabilities. */
  readonly purl: string
  /** An SPDX expression. */
  readonly license: string
  /** The texts of its licences and notices. */
  readonly notices: readonly string[]
  /** The files or folders of the release that have its code. */
  readonly locations: readonly string[]
  /** The libraries that are compiled into it. */
  readonly embedded: readonly Library[]
}

export function cycloneDx(product: Library, components: readonly Component[]): string {
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: { type: 'application', ...product } },
    components: components.map(({ name, version, purl, license, locations, embedded }) => ({
      type: 'library',
      'bom-ref': purl,
      name,
      version,
      purl,
      licenses: [{ expression: license }],
      evidence: { occurrences: locations.map(location => ({ location })) },
      components: embedded.map(library => ({ type: 'library', ...library })),
    })),
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

export function licenseText(components: readonly Component[]): string {
  const sections = components.map(({ name, version, license, notices }) => {
    const texts = notices.length > 0 ? notices : ['The package has no licence file of its own.']
    const heading = `${'='.repeat(80)}\n${name} ${version} (${license})`
    return [heading, ...texts.map(text => text.trimEnd())].join('\n\n')
  })
  return `This release of Shardglass includes the following software.\n\n${sections.join('\n\n')}\n`
}
