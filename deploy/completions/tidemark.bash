complete -o default -C tidemark tidemark
