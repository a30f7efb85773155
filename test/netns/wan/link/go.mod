module hanse.test/link

go 1.27.0
