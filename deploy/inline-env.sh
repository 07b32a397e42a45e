#!/usr/bin/env bash
# Prints the compose.prod.yaml of the current folder with the settings of app.env written into it. Each version of
# Compose reads env files in its own way, but all read YAML alike. The output holds the application's secrets.
#
#   (umask 077 && inline-env.sh >compose.yaml)
#
# app.env has literal NAME=value lines. A line that starts with a tab continues a value.
set -euo pipefail

template=$(<compose.prod.yaml)
declare -A settings=()
escaped=$(sed 's/[\\"]/\\&/g; s/\$/$$/g' app.env)
while IFS= read -r line; do
    case $line in
    '' | '#'*) ;;
    $'\t'*) settings[$name]+="\\n${line:1}" ;;
    *) name=${line%%=*} && settings[$name]=${line#*=} ;;
    esac
done <<<"$escaped"

while IFS= read -r line; do
    [[ $line == *'path: app.env'* ]] || printf '%s\n' "$line"
    [ "$line" = '    environment:' ] || continue
    for name in "${!settings[@]}"; do
        # .env and the compose file take precedence
        grep -q -e "^$name=" -e "^      $name: \"" .env compose.prod.yaml ||
            printf '      "%s": "%s"\n' "$name" "${settings[$name]}"
    done
done <<<"$template"
