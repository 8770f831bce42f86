#!/bin/sh
# Synthesises the prompts with the Debian packages flite and sox. Replace the files with your own recordings.
set -eu
cd "$(dirname "$0")"
say() {
  flite -voice slt -t "$2" -o speech.wav
  sox speech.wav -r 8000 -c 1 -e mu-law "$1.wav"
  rm speech.wav
}
say menu 'Press 1 to book an appointment, or 2 to speak to the desk.'
say time 'Enter the day and the hour, with two digits each.'
say invalid 'That is not a valid time.'
say reason 'After the tone, say what it is about.'
say taken 'That time is taken.'
say booked 'Your appointment is booked. Goodbye.'
say caller 'You have a caller. Press 1 to accept.'
say unavailable 'Sorry, the desk is not available.'
