/** The `media` section of the configuration. */
export interface MediaSettings {
  readonly engines: readonly {
    readonly name: string;
    readonly address: string;
    readonly weight: number;
  }[];
  readonly interfaces?: { readonly outside: string; readonly inside: string };
  readonly followSource?: boolean;
}
