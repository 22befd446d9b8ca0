module example.com/misuse

go 1.27.0
