/** Escapes text for use in element content and quoted attributes of HTML and XML. */
export function escape(text: string): string {
  const legal = text.replace(/[\p{Cc}\uFFFE\uFFFF]/gu, ' ');
  return legal.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
